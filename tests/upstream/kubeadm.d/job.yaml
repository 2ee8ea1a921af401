apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-@ROUND@ }
spec:
  storageClassName: round-@ROUND@
  capacity: { storage: 1Mi }
  accessModes: [ReadWriteOnce]
  hostPath: { path: /var/lib/lab/volume-@ROUND@, type: DirectoryOrCreate }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: claim-@ROUND@ }
spec: { storageClassName: round-@ROUND@, accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: job-@ROUND@ }
spec:
  template:
    spec:
      restartPolicy: Never
      volumes: [{ name: data, persistentVolumeClaim: { claimName: claim-@ROUND@ } }]
      containers:
        - name: ask
          image: busybox
          imagePullPolicy: Never
          volumeMounts: [{ name: data, mountPath: /data }]
          command: [sh, -c, 'until timeout 2 wget -qO /data/page http://web && grep "^round @ROUND@$" /data/page; do sleep 1; done']
