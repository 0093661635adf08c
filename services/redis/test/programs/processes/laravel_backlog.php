<?php
// Delays jobs in Laravel's queue, and takes the first one when all are due. Prints where the jobs are.
foreach (['Container', 'Queue', 'Redis'] as $package) require "Illuminate/$package/autoload.php";

$container = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($container, 'phpredis', ['default' => ['url' => getenv('REDIS_URL')]]);
$queue = new Illuminate\Queue\RedisQueue($redis);
$queue->setContainer($container);
$queue->setConnectionName('redis');
$connection = $redis->connection();

foreach (array_chunk(range(1, getenv('JOBS')), 250) as $numbers) {
    $connection->pipeline(function () use ($numbers, $queue) {
        foreach ($numbers as $number)
            $queue->later(-1, 'App\Jobs\SendMail', ['number' => $number, 'text' => str_repeat('x', 200)]);
    });
}
$job = $queue->pop();

echo json_encode([
    'job' => $job?->getName(),
    'delayed' => $connection->zcard('queues:default:delayed'),
    'ready' => $connection->llen('queues:default'),
]);
