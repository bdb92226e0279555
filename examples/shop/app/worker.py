"""Run jobs until SIGTERM: python3 -m app.worker."""

import django
from rq import Worker


def main() -> None:
    django.setup()
    from app.jobs import queue  # models can be imported only after the set-up

    Worker([queue], connection=queue.connection).work(logging_level="WARNING")


if __name__ == "__main__":
    main()
