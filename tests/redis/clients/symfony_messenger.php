<?php
// Symfony Messenger on a consumer group: delayed and rejected messages, and those of a dead worker.
require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';

use Symfony\Component\Messenger\Bridge\Redis\Transport\Connection;

$dsn = "redis://127.0.0.1:$argv[1]/messages/workers";
$options = ['dbindex' => 10, 'delete_after_ack' => true, 'redeliver_timeout' => 1, 'claim_interval' => 100];
$dead = Connection::fromDsn("$dsn/first", $options);
$worker = Connection::fromDsn("$dsn/second", $options);
foreach (range(1, 50) as $number) $dead->add((string) $number, [], $number % 10 ? 0 : 200);
if (!$dead->get()) throw new Exception('the first worker gets nothing');

$done = [];
while (count($done) < 50) {
    if (!$message = $worker->get()) continue;
    $done[] = $number = (int) json_decode($message['data']['message'], true)['body'];
    $number % 7 ? $worker->ack($message['id']) : $worker->reject($message['id']);
}
sort($done);
if ($done !== range(1, 50) || $worker->get()) throw new Exception('messages: ' . implode(' ', $done));
