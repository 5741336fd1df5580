<?php
// Usage: laravel.php URL phpredis|predis. Checks Laravel's cache locks with that client.

require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';
require 'Predis/Autoloader.php';
Predis\Autoloader::register();
error_reporting(E_ALL & ~E_DEPRECATED);

function check(bool $ok, string $what): void
{
    if (!$ok) {
        throw new Exception("failed: $what");
    }
}

[, $url, $client] = $argv;
$redis = new Illuminate\Redis\RedisManager(null, $client, ['default' => ['url' => $url]]);
$cache = new Illuminate\Cache\RedisStore($redis, $client);

$first = $cache->lock('job', 100);
$second = $cache->lock('job', 100);
check($first->get(), 'acquire');
check(!$second->get(), 'acquire a held lock');
check(!$second->release(), 'release by another owner');
check($cache->restoreLock('job', $first->owner())->release(), 'release a restored lock');
check(!$first->release(), 'release again');
check($second->get(fn () => $first->get() ? 'shared' : 'alone') === 'alone', 'run a callback');
check($first->get(), 'acquire after the callback');
$second->forceRelease();

$stale = $cache->lock('job', 1);
check($stale->get(), 'acquire after a forced release');
check($second->block(30), 'wait for the expiry');
check(!$stale->release(), 'release by a stale holder');
check($second->release(), 'release');
echo "passed\n";
