apiVersion: v2
name: minidb
description: A distributed key-value database that speaks the Redis protocol
type: application
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.26.0-0"
