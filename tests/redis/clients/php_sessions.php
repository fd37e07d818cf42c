<?php
// PHP's sessions in php-redis, with locking. Each request is a process of its own.
[, $port] = $argv;

function expect($actual, $wanted) {
    if ($actual !== $wanted) {
        throw new Exception('got ' . var_export($actual, true) . ', not ' . var_export($wanted, true));
    }
}

set_error_handler(fn($level, $message) => throw new ErrorException($message));
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://127.0.0.1:$port");
ini_set('session.use_cookies', '0');
ini_set('redis.session.locking_enabled', '1');
ini_set('redis.session.lock_expire', '1000');
ini_set('redis.session.lock_retries', '-1');
session_id('visitor');

if (isset($argv[2])) {
    for ($i = 0; $i < 10; ++$i) {
        session_start();
        $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
        session_write_close();
    }
    exit;
}

// Without the lock, concurrent requests would overwrite each other's visits.
$requests = array_map(fn() => proc_open([PHP_BINARY, __FILE__, $port, 'request'], [], $pipes), range(1, 4));
expect(array_map('proc_close', $requests), [0, 0, 0, 0]);

$redis = new Redis();
$redis->connect('127.0.0.1', (int) $port);
session_start();
expect($_SESSION['visits'], 40);
expect($redis->exists('PHPREDIS_SESSION:visitor_LOCK'), 1);
expect($redis->ttl('PHPREDIS_SESSION:visitor') > 0, true);
session_destroy();
expect($redis->keys('PHPREDIS_SESSION:*'), []);
