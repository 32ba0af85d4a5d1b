"""The operations of particular data types, and compact forms of histories."""
