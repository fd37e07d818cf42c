<?php
// Laravel's queue with 100,000 due jobs, and then as many whose workers have failed.
foreach (['Queue', 'Redis', 'Events'] as $part) require "Illuminate/$part/autoload.php";
const JOBS = 100000;

$app = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($app, 'phpredis',
    ['default' => ['host' => '127.0.0.1', 'port' => (int) $argv[1], 'database' => 8]]);
$queue = new Illuminate\Queue\RedisQueue($redis, '{backlog}', 'default');
$queue->setContainer($app);

foreach (['delayed', 'reserved'] as $round => $set) {
    foreach (array_chunk(range(1, JOBS), 1000) as $numbers) {
        $jobs = [];
        foreach ($numbers as $n) {
            array_push($jobs, 1, json_encode(
                ['job' => 'note', 'id' => "$set$n", 'attempts' => 0, 'data' => str_repeat('x', 700)]));
        }
        $redis->connection()->client()->rawCommand('ZADD', "queues:{backlog}:$set", ...$jobs);
    }
    $queue->pop()->delete();
    if ($redis->llen('queues:{backlog}') != ($round + 1) * (JOBS - 1)) throw new Exception($set);
}
if ($queue->clear('{backlog}') != 2 * (JOBS - 1) || $queue->size() != 0) throw new Exception('clear');
