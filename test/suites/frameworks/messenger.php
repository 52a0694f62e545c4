<?php
// Symfony Messenger over Redis: a producer and two workers, with delays and retries.
// Usage: php messenger.php [WORKER] HOST:PORT

require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';
require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Psr/Container/autoload.php';

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};
use Symfony\Component\Messenger\EventListener\{SendFailedMessageForRetryListener, SendFailedMessageToFailureTransportListener};
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Stamp\DelayStamp;
use Symfony\Component\Messenger\{Envelope, MessageBus, Worker};

const RETRIES = 2, RETRY_MS = 200;

// A job fails the given number of times before it succeeds.
final class Job
{
    public function __construct(public string $id, public int $failures, public string $body) {}
}

// A container that has the same service for every transport.
final class Only implements Psr\Container\ContainerInterface
{
    public function __construct(private object $service) {}
    public function get($id): object { return $this->service; }
    public function has($id): bool { return true; }
}

function transport(string $stream, string $consumer): RedisTransport
{
    global $address;
    return new RedisTransport(Connection::fromDsn("redis://$address/$stream/symfony/$consumer", ['delete_after_ack' => true]));
}

// The times at which a job was handled are lines of a file named after it.
function attempts(string $id): array
{
    return is_file("$id.log") ? array_map('floatval', file("$id.log")) : [];
}

function work(string $name): void
{
    $handler = function (Job $job) use ($name) {
        file_put_contents("$job->id.log", sprintf("%.6f\n", microtime(true)), FILE_APPEND);
        touch("$name.worked");
        if (count(attempts($job->id)) <= $job->failures) {
            throw new RuntimeException('not yet');
        }
    };
    $jobs = transport('jobs', $name);
    $events = new EventDispatcher();
    $events->addSubscriber(new SendFailedMessageForRetryListener(new Only($jobs), new Only(new MultiplierRetryStrategy(RETRIES, RETRY_MS, 2))));
    $events->addSubscriber(new SendFailedMessageToFailureTransportListener(new Only(transport('failed', $name))));
    $bus = new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Job::class => [$handler]]))]);
    (new Worker(['jobs' => $jobs], $bus, $events))->run(['sleep' => 5000]);
}

// Sends jobs with 4 KB each, and returns the time at which each is due.
function send(string $prefix, int $count, int $failures, callable $delayMs): array
{
    $jobs = transport('jobs', 'producer');
    for ($i = 0; $i < $count; $i++) {
        $due["$prefix$i"] = microtime(true) + $delayMs($i) / 1000;
        $jobs->send(new Envelope(new Job("$prefix$i", $failures, bin2hex(random_bytes(2000))), [new DelayStamp($delayMs($i))]));
    }
    return $due;
}

// Reports whether each job was handled the given number of times, and never early. Scores are whole milliseconds.
function handled(array $due, int $times): bool
{
    foreach ($due as $id => $at) {
        $attempts = attempts($id);
        foreach ($attempts as $i => $time) {
            if ($time < $at - 0.002) {
                return false;
            }
            $at = $time + RETRY_MS * 2 ** $i / 1000;
        }
        if (count($attempts) !== $times) {
            return false;
        }
    }
    return true;
}

function check(string $name, bool $ok): void
{
    echo $ok ? 'ok' : 'FAIL', " $name\n";
}

$address = end($argv);
if ($argc === 3) {
    work($argv[1]);
    exit;
}

$survivors = send('survivor', 200, 0, fn ($i) => 1000 + $i);
echo "kill\n";
fgets(STDIN);

$workers = array_map(fn ($name) => proc_open([PHP_BINARY, __FILE__, $name, $address], [], $pipes), ['one', 'two']);
$delayed = send('delayed', 1000, 0, fn ($i) => 1 + $i * 7 % 1500);
$retried = send('retried', 20, RETRIES, fn () => 0);
$hopeless = send('hopeless', 5, PHP_INT_MAX, fn () => 10);
send('distant', 3, 0, fn () => 3600_000);

$redis = new Redis();
$redis->connect(explode(':', $address)[0], (int) explode(':', $address)[1]);
$finished = fn () => handled($survivors + $delayed, 1) && handled($retried + $hopeless, RETRIES + 1)
    && $redis->xLen('jobs') === 0 && $redis->xLen('failed') === count($hopeless) && $redis->zCard('jobs__queue') === 3;
for ($end = time() + 60; !$finished() && time() < $end; clearstatcache()) {
    usleep(200_000);
}
check('delays-survive-a-kill', handled($survivors, 1));
check('delays', handled($delayed, 1));
check('retries', handled($retried, RETRIES + 1));
check('failure-transport', handled($hopeless, RETRIES + 1) && $redis->xLen('failed') === count($hopeless));
check('distant-messages-wait', $redis->zCard('jobs__queue') === 3 && !glob('distant*'));
check('two-workers', count(glob('*.worked')) === 2 && !array_filter($workers, fn ($w) => !proc_get_status($w)['running']));
foreach ($workers as $worker) {
    proc_terminate($worker);
    proc_close($worker);
}
Connection::fromDsn("redis://$address/jobs", ['delete_after_ack' => true])->cleanup();
check('cleanup', $redis->exists('jobs', 'jobs__queue') === 0);
