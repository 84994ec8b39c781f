apiVersion: v2
name: millet
description: A cluster of Millet, with your grains
type: application
version: 0.1.3
appVersion: "0.1.3"
kubeVersion: ">=1.25.0-0"
