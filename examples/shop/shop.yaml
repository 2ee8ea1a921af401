apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: backup}
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          securityContext: {fsGroup: 1000}
          containers:
          - name: dump
            image: shop/db:1
            env:
            - name: PGPASSWORD
              valueFrom: {secretKeyRef: {name: db, key: password}}
            command: [sh, -c, 'pg_dump -h db -U shop postgres > /backups/$(date +%F-%H%M%S).sql']
            volumeMounts: [{name: backups, mountPath: /backups}]
          volumes:
          - name: backups
            persistentVolumeClaim: {claimName: backups}
---
apiVersion: v1
kind: Service
metadata: {name: cache}
spec:
  selector: {app: cache}
  ports: [{port: 6379}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cache}
spec:
  selector: {matchLabels: {app: cache}}
  template:
    metadata: {labels: {app: cache}}
    spec:
      containers:
      - name: redis
        image: shop/cache:1
        ports: [{containerPort: 6379}]
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 2}
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: "open-sesame"}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  selector: {app: db}
  ports: [{name: postgres, port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {fsGroup: 1000}
      containers:
      - name: postgres
        image: shop/db:1
        command:
        - sh
        - -c
        - |
          PATH=/usr/lib/postgresql/15/bin:$PATH
          [ -s /data/pg/PG_VERSION ] || initdb -D /data/pg -U shop --pwfile=/secret/password --auth-local=trust --auth-host=scram-sha-256
          grep -q '^host all all all' /data/pg/pg_hba.conf || echo 'host all all all scram-sha-256' >> /data/pg/pg_hba.conf
          exec postgres -D /data/pg -c 'listen_addresses=*' -c unix_socket_directories=/tmp
        ports: [{containerPort: 5432}]
        readinessProbe: {exec: {command: [psql, -h, /tmp, -U, shop, -d, postgres, -c, SELECT 1]}, periodSeconds: 2, timeoutSeconds: 10}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: password, mountPath: /secret}
      volumes:
      - name: password
        secret: {secretName: db}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  strategy: {rollingUpdate: {maxUnavailable: 0}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: shop/web:1
        env:
        - name: PASSWORD
          valueFrom: {secretKeyRef: {name: db, key: password}}
        ports: [{containerPort: 8080}]
        readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
        lifecycle:
          # Delay SIGTERM: requests still arrive for a moment, until the pod is removed from the service's endpoints.
          preStop: {exec: {command: [sleep, "5"]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - host: shop.example.com
    http:
      paths:
      - path: /
        pathType: Prefix
        backend: {service: {name: web, port: {number: 80}}}
