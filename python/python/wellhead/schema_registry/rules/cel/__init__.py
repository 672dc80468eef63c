"""Rules written in CEL, the Common Expression Language."""
