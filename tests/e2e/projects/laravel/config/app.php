<?php
// The parts of Laravel that its queue and its cache need.
return ["env" => "production", "providers" => [
    Illuminate\Bus\BusServiceProvider::class,
    Illuminate\Cache\CacheServiceProvider::class,
    Illuminate\Database\DatabaseServiceProvider::class,
    Illuminate\Filesystem\FilesystemServiceProvider::class,
    Illuminate\Foundation\Providers\ArtisanServiceProvider::class,
    Illuminate\Foundation\Providers\ComposerServiceProvider::class,
    Illuminate\Queue\QueueServiceProvider::class,
    Illuminate\Redis\RedisServiceProvider::class,
]];
