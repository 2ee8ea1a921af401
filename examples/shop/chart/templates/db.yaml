apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: {{ .Values.password | quote }}}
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
      resources: {requests: {storage: {{ .Values.storage }}}}
