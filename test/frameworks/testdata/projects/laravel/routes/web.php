<?php
use Illuminate\Support\Facades\{DB, Route, Storage};

// The row is encrypted, so the key must last too.
Route::get('notes', fn () => DB::table('notes')->get()
    ->map(fn ($note) => 'row=' . decrypt($note->text) . ' upload=' . Storage::disk('local')->get('note'))
    ->join(''));

Route::post('notes', function () {
    abort_unless(url('/') == request()->header('Origin'), 400);
    DB::table('notes')->insert(['text' => encrypt(request()->getContent())]);
    Storage::disk('local')->put('note', request()->getContent());
});
