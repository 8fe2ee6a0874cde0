<?php
// modes.php - Predis and phpredis for test_client_modes.py, which describes the rounds.
require "Predis/Autoloader.php";
Predis\Autoloader::register();

[$sentinels, $slots] = [explode(",", $argv[1]), explode(",", $argv[2])];
$at = fn($scheme, $ports) => array_map(fn($port) => "{$scheme}127.0.0.1:$port", $ports);
$by_sentinel = fn() => new Predis\Client($at("tcp://", $sentinels),
                                         ["replication" => "sentinel", "service" => "mymaster"]);
$openers = [
    "Predis sentinel" => $by_sentinel,
    "Predis cluster" => fn() => new Predis\Client($at("tcp://", $slots), ["cluster" => "redis"]),
    "phpredis sentinel" => function () use ($sentinels) {
        $port = (int)$sentinels[array_rand($sentinels)];
        $sentinel = version_compare(phpversion("redis"), "6", "<")
            ? new RedisSentinel("127.0.0.1", $port)
            : new RedisSentinel(["host" => "127.0.0.1", "port" => $port]);
        $master = $sentinel->getMasterAddrByName("mymaster") ?: throw new Exception("no master");
        $client = new Redis();
        $client->connect($master[0], (int)$master[1]);
        return $client;
    },
    "phpredis cluster" => fn() => new RedisCluster(null, $at("", $slots), 5, 5),
];
$clients = [];

// A client that has failed is opened anew, as by the next request to a PHP application.  Readers
// and writers are apart, since Predis stays with the master after its first write.
function retried($mode, $command, ...$arguments)
{
    global $openers, $clients;
    for (;; usleep(100000)) {
        try {
            $client = $clients[$mode][$command] ??= $openers[$mode]();
            $reply = $client->$command(...$arguments);
            if ($reply === false && $client->getLastError()) {
                throw new Exception($client->getLastError());
            }
            return $reply ?: null;
        } catch (Exception $error) {
            fwrite(STDERR, "$mode: {$error->getMessage()}\n");
            unset($clients[$mode][$command]);
        }
    }
}

for ($before = null; $value = trim(fgets(STDIN)); $before = $value) {
    foreach (array_keys($openers) as $mode) {
        for ($i = 0; $i < 20; $i++) {
            if (retried($mode, "get", "$mode:$i") !== $before) {
                exit("$mode:$i is not $before\n");
            }
            retried($mode, "set", "$mode:$i", $value);
        }
    }
    unset($clients["Predis sentinel"]["get"]); // its replica may have become the master
    retried("Predis sentinel", "get", "any");
    $role = $clients["Predis sentinel"]["get"]->getConnection()->getCurrent()
        ->executeCommand(Predis\Command\RawCommand::create("ROLE"))[0];
    echo $role === "slave" ? "$value\n" : "Predis reads from a $role\n";
}
