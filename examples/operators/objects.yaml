# One object for each operator, in the older API version v1.
apiVersion: example.com/v1
kind: Site
metadata: {name: hello}
spec: {text: Hello from C#}
---
apiVersion: example.com/v1
kind: Board
metadata: {name: hello}
spec: {text: Hello from Python}
