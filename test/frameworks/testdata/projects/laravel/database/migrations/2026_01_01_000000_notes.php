<?php
return new class extends Illuminate\Database\Migrations\Migration {
    public function up()
    {
        Illuminate\Support\Facades\Schema::create('notes', fn ($table) => $table->text('text'));
    }
};
