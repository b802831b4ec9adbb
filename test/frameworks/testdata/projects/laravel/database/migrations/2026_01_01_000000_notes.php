<?php
return new class extends Illuminate\Database\Migrations\Migration {
    public function up()
    {
        Illuminate\Support\Facades\Schema::create('notes', fn ($table) => $table->text('text'));
        Illuminate\Support\Facades\Schema::create('jobs', function ($table) {
            $table->id();
            $table->text('queue');
            $table->text('payload');
            foreach (['attempts', 'reserved_at', 'available_at', 'created_at'] as $column) {
                $table->integer($column)->nullable();
            }
        });
    }
};
