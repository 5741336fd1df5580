<?php
// Usage: laravel.php phpredis|predis URL locks|errors CODE|multi. Runs that check with Laravel and that client.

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

function checkLocks(Illuminate\Cache\RedisStore $cache): void
{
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
}

function checkThrows(string $pattern, callable $action): void
{
    try {
        $result = $action();
    } catch (RedisException | Predis\PredisException $e) {
        check(preg_match("/$pattern/", $e->getMessage()) === 1, "$pattern in $e");
        return;
    }
    check(false, 'got ' . var_export($result, true) . " instead of $pattern");
}

function checkErrors(Illuminate\Cache\RedisStore $cache, string $code): void
{
    checkThrows($code, fn () => $cache->lock('failing-acquire', 100)->get());
    checkThrows($code, fn () => $cache->lock('failing-release', 100)->release());
    checkThrows($code, fn () => $cache->lock('failing-force', 100)->forceRelease());
}

function checkMulti(Illuminate\Redis\Connections\Connection $connection): void
{
    $connection->set('held', 'before', 'EX', 100, 'NX');
    checkThrows('REFUSED', fn () => $connection->transaction(function ($transaction) {
        $transaction->del('held');
        $transaction->eval("return redis.call('set', 'free', 'inside', 'nx', 'ex', 100)", ...($transaction instanceof Redis ? [] : [0]));
    }));
    if ($connection->client() instanceof Redis) { // PhpRedis stays in a transaction in which a command has failed
        $connection->client()->discard();
    }
    $values = $connection->mget(['held', 'free']);
    check($values === ['before', null], 'read after the transaction: ' . var_export($values, true));
}

[, $client, $url, $check] = $argv;
$redis = new Illuminate\Redis\RedisManager(null, $client, ['default' => ['url' => $url]]);
$cache = new Illuminate\Cache\RedisStore($redis, $client);
match ($check) {
    'locks' => checkLocks($cache),
    'errors' => checkErrors($cache, $argv[4]),
    'multi' => checkMulti($redis->connection()),
};
echo "passed\n";
