<?php
// Symfony's exclusive and shared locks, and its cache tags.
foreach (['Lock', 'Cache'] as $part) require "Symfony/Component/$part/autoload.php";

use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

function check($holds, $what) {
    if (!$holds) throw new Exception("failed: $what");
}

$redis = new Redis();
$redis->connect('127.0.0.1', (int) $argv[1]);
$redis->select(9);

$locks = new LockFactory(new RedisStore($redis));
[$first, $second] = [$locks->createLock('report'), $locks->createLock('report')];
check($first->acquire() && !$second->acquire() && !$second->acquireRead(), 'exclusion');
$first->refresh();
$first->release();
check($first->acquireRead() && $second->acquireRead() && !$first->acquire(), 'sharing');

$cache = new RedisTagAwareAdapter($redis, 'app');
foreach (range(1, 300) as $n) {
    $cache->saveDeferred($cache->getItem("page$n")->set($n)->tag($n % 2 ? 'odd' : 'even'));
}
check($cache->commit() && $cache->invalidateTags(['odd']), 'invalidation');
check(!$cache->hasItem('page299') && $cache->getItem('page300')->get() === 300, 'tags');
