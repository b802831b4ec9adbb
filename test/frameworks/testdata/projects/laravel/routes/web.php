<?php
use Illuminate\Support\Facades\{DB, Route, Storage};

// The upload exists only if a worker runs, and shares the volumes.
class Upload implements Illuminate\Contracts\Queue\ShouldQueue
{
    public function __construct(public string $text) {}

    public function handle()
    {
        Storage::disk('local')->put('note', $this->text);
    }
}

// The row is encrypted, so the key must last too.
Route::get('notes', fn () => DB::table('notes')->get()
    ->map(fn ($note) => 'row=' . decrypt($note->text) . ' upload=' . Storage::disk('local')->get('note'))
    ->join(''));

Route::post('notes', function () {
    abort_unless(url('/') == request()->header('Origin'), 400);
    DB::table('notes')->insert(['text' => encrypt(request()->getContent())]);
    dispatch(new Upload(request()->getContent()));
});
