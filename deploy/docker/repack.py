"""Prints an image's archive without the random names of the container that buildah made it in: repack.py FILE."""

import hashlib
import io
import json
import sys
import tarfile
from typing import IO


def add(archive: tarfile.TarFile, name: str, size: int, content: IO[bytes] | None) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = size
    archive.addfile(entry, content)


def main() -> None:
    with tarfile.open(sys.argv[1]) as old, tarfile.open(fileobj=sys.stdout.buffer, mode="w|") as new:
        [image] = json.load(old.extractfile("manifest.json"))
        config = json.load(old.extractfile(image["Config"]))
        config.pop("container", None)
        config.pop("container_config", None)
        config["config"].pop("Hostname", None)
        text = json.dumps(config, sort_keys=True).encode()
        image["Config"] = f"{hashlib.sha256(text).hexdigest()}.json"
        for name, content in (("manifest.json", json.dumps([image]).encode()), (image["Config"], text)):
            add(new, name, len(content), io.BytesIO(content))
        for layer in image["Layers"]:
            add(new, layer, old.getmember(layer).size, old.extractfile(layer))


if __name__ == "__main__":
    main()
