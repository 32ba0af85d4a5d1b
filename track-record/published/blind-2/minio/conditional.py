"""Adds compare-and-set, for the versions of MinIO that know ``If-None-Match: *``."""

import client
from botocore.exceptions import ClientError

import harness


class ConditionalMinIO(client.MinIO):
    def cas(self, key: str, old: bytes | None, new: bytes) -> bool:
        try:
            value, tag = self._get(key)
        except Exception as error:
            raise harness.Failed(f"read failed: {error}") from error
        if value != old:
            return False
        condition = {"IfNoneMatch": "*"} if old is None else {"IfMatch": tag}
        try:
            self.s3.put_object(Bucket=client.BUCKET, Key=key, Body=new, **condition)
        except ClientError as error:
            if error.response["Error"]["Code"] != "PreconditionFailed":
                raise
            return False
        return True
