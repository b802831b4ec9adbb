<?php
use Illuminate\{Contracts, Foundation};

require __DIR__ . '/../vendor/autoload.php';

$app = new Foundation\Application(dirname(__DIR__));
$app->singleton(Contracts\Http\Kernel::class, Foundation\Http\Kernel::class);
$app->singleton(Contracts\Console\Kernel::class, Foundation\Console\Kernel::class);
$app->singleton(Contracts\Debug\ExceptionHandler::class, Foundation\Exceptions\Handler::class);
$app->afterBootstrapping(Foundation\Bootstrap\LoadConfiguration::class, fn () => config([
    'database.default' => env('DB_CONNECTION'),
    'database.migrations' => 'migrations',
    'database.connections.sqlite' => ['driver' => 'sqlite', 'database' => env('DB_DATABASE')],
    'filesystems.disks.local' => ['driver' => 'local', 'root' => storage_path('app')],
    'cache' => ['default' => 'array', 'stores' => ['array' => ['driver' => 'array']]],
    'queue.default' => env('QUEUE_CONNECTION'),
    'queue.connections.database' => ['driver' => 'database', 'table' => 'jobs', 'queue' => 'default'],
    'logging.default' => env('LOG_CHANNEL'),
    'logging.channels.stderr' => ['driver' => 'errorlog'],
    'view' => ['paths' => [], 'compiled' => storage_path('framework/views')],
]));
$app->booted(fn () => require base_path('routes/web.php'));
return $app;
