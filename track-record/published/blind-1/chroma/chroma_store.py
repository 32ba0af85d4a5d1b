"""Registers and sets in one Chroma collection."""

from hashlib import sha256

import chromadb

from harness import Node

# Small thresholds, so that short runs also save the index.
THRESHOLDS = {"hnsw:batch_size": 10, "hnsw:sync_threshold": 100}


class Store:
    shared = True
    value_type = str

    def __init__(self, node: Node) -> None:
        settings = chromadb.Settings(anonymized_telemetry=False)
        self.db = chromadb.PersistentClient(f"{node.data}/chroma", settings)
        self.records = self.db.get_or_create_collection(
            "test", metadata=THRESHOLDS, embedding_function=None
        )

    def _upsert(self, name: str, key: str, text: str) -> None:
        vector = [float(byte) for byte in sha256(text.encode()).digest()[:8]]
        self.records.upsert([name], [vector], metadatas=[{"key": key}], documents=[text])

    def read(self, key: str) -> str | list[str] | None:
        result = self.records.get(where={"key": key}, include=["documents", "embeddings"])
        return result["documents"][0] if result["ids"] == [key] else result["documents"] or None

    def write(self, key: str, value: str) -> None:
        self._upsert(key, key, value)

    def delete(self, key: str) -> None:
        self.records.delete([key])

    def add(self, key: str, element: str) -> None:
        self._upsert(f"{key}/{sha256(element.encode()).hexdigest()}", key, element)

    def settings(self) -> dict[str, object]:
        return {"server": f"Chroma {chromadb.__version__}", **THRESHOLDS}
