apiVersion: v2
name: oncegate
description: An HTTP reverse proxy that makes retries safe, in front of one API
type: application
version: 0.13.0
appVersion: 0.13.0
# The first version that can spread the pods of each rollout separately.
kubeVersion: ">=1.27.0-0"
keywords: [idempotency, reverse-proxy, payments, zookeeper, postgresql, redis, etcd, retry]
annotations:
  artifacthub.io/license: Apache-2.0 OR MIT
