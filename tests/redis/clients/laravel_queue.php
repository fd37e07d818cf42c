<?php
// Laravel's queue: immediate, delayed and released jobs, with blocking pops.
foreach (['Queue', 'Redis', 'Events'] as $part) require "Illuminate/$part/autoload.php";

$app = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($app, 'phpredis',
    ['default' => ['host' => '127.0.0.1', 'port' => (int) $argv[1], 'database' => 8]]);
$queue = new Illuminate\Queue\RedisQueue($redis, 'default', 'default', retryAfter: 600, blockFor: 1);
$queue->setContainer($app);

foreach (range(1, 49) as $number) $queue->push('note', $number);
$queue->later(1, 'note', 50);
$done = [];
while ($queue->size() > 0) {
    if (!$job = $queue->pop()) continue;
    $number = $job->payload()['data'];
    if ($number % 10 == 1 && $job->attempts() == 1) {
        $job->release();
    } else {
        $done[] = $number;
        $job->delete();
    }
}
sort($done);
if ($done !== range(1, 50)) throw new Exception('jobs ran: ' . implode(' ', $done));
