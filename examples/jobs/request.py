"""The web request: it enqueues the jobs and returns at once."""

from tasks import thumbnail

for picture in ["cat.jpg", "dog.jpg", "owl.jpg"]:
    thumbnail.delay(picture)
