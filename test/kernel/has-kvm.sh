#!/bin/bash
# Succeeds if KVM can run a guest. Some virtual machines have a /dev/kvm without the usual processor features.
# QEMU starts there with a warning, and its guest never boots.
timeout 60 qemu-system-x86_64 -accel kvm -cpu Westmere,enforce -S -nodefaults -display none -monitor stdio <<<quit &>/dev/null
