<?php
// sessions.php - counts in one session, under its lock, until its input ends; prints how often.
//
//     php sessions.php PORT
ini_set("session.save_handler", "redis");
ini_set("session.save_path", "tcp://127.0.0.1:$argv[1]");
ini_set("redis.session.locking_enabled", "1");
ini_set("redis.session.lock_retries", "-1");
ini_set("redis.session.lock_expire", "60");
stream_set_blocking(STDIN, false);

for ($rounds = 0; fgets(STDIN) !== false || !feof(STDIN); $rounds++) {
    session_id("visitor");
    session_start();
    $_SESSION["visits"] = ($_SESSION["visits"] ?? 0) + 1;
    session_write_close();
    usleep(1000);
}
echo $rounds;
