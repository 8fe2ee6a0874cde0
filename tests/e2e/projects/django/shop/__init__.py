"""The package of the empty Django project."""
