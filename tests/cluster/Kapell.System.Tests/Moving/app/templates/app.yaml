# The test adds the database of examples/shop. The Job leaves a line in that database's volume each time it runs.
apiVersion: batch/v1
kind: Job
metadata: {name: once}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: count
        image: busybox
        imagePullPolicy: IfNotPresent
        command: [sh, -c, echo ran >>/data/runs]
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data-db-0}}]
---
apiVersion: v1
kind: Service
metadata: {name: sql}
spec: {type: NodePort, selector: {app: db}, ports: [{port: 5432}]}
---
apiVersion: example.com/v1
kind: Board
metadata: {name: hello}
spec: {text: {{ .Values.greeting }}}
