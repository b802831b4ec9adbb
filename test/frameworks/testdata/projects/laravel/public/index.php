<?php
$app = require __DIR__ . '/../bootstrap/app.php';
$app[Illuminate\Contracts\Http\Kernel::class]->handle(Illuminate\Http\Request::capture())->send();
