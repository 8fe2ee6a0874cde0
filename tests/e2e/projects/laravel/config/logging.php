<?php
// Errors go to standard error, which a failed test shows.
return ["default" => "errors", "channels" => ["errors" => ["driver" => "errorlog"]]];
