class NotesController < ApplicationController
  def index
    headers["Token"] = form_authenticity_token
    render plain: Note.all.map { |note| "row=#{note.text} upload=#{note.file.download}" }.join
  end

  def create
    Note.create!(text: request.raw_post, file: { io: StringIO.new(request.raw_post), filename: "note" })
    head :ok
  end
end
