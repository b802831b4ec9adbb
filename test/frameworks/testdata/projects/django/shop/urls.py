from django.core.files.base import ContentFile
from django.http import HttpResponse
from django.middleware.csrf import get_token
from django.urls import path

from notes.models import Note


def notes(request):
    if request.method == "POST":
        Note.objects.create(text=request.body.decode(), file=ContentFile(request.body, "note"))
    kept = [f"row={note.text} upload={note.file.read().decode()}" for note in Note.objects.all()]
    return HttpResponse(kept, headers={"Token": get_token(request)})


urlpatterns = [path("notes/", notes)]
