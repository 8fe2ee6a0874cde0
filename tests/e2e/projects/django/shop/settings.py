"""An empty Django project, to which test_guides.py adds the settings of the guide."""
SECRET_KEY = "unused"
