# On top of examples/postgres.yaml: a proxy beside the gateway, and a secret from another volume.
config:
  key_secret: ${file:vault/keys/key-secret}
  ledger:
    postgres: { hosts: ["127.0.0.1:6432"], password: "${PG_PASSWORD}" }
initContainers:
  - name: fetch
    image: registry.example.com/fetch
    volumeMounts: [{ name: vault, mountPath: /out }]
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
  - name: proxy
    image: registry.example.com/proxy
    restartPolicy: Always
    volumeMounts: [{ name: proxy, mountPath: /etc/proxy }]
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
extraEnv:
  - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
  - { name: PG_PASSWORD, valueFrom: { secretKeyRef: { name: postgres, key: password } } }
  - { name: OTEL_SERVICE_NAME, value: gateway-$(POD) }
extraVolumes:
  - { name: vault, emptyDir: { medium: Memory } }
  - { name: proxy, configMap: { name: proxy } }
extraVolumeMounts:
  - { name: vault, mountPath: /etc/oncegate/vault, readOnly: true }
