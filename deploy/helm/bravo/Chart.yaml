apiVersion: v2
name: bravo
description: A cluster of Bravo, a distributed job queue and workflow daemon, and its agents
type: application
version: 0.21.0
appVersion: 0.21.0
kubeVersion: ">=1.31.0-0"
