"""LMDB never opens a new database again if only the first page of its first write is stored.

    pip install lmdb && python lmdb_new_file.py

A limit on the size of files cuts the write, as a crash or a full disk can.
"""

import resource
import tempfile

import lmdb

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        for limit in 4096, resource.RLIM_INFINITY:
            resource.setrlimit(resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))
            try:
                lmdb.open(folder, lock=False).close()
            except lmdb.Error as error:
                print(f"with the limit {limit}: {error}")
