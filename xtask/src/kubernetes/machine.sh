# One machine, from within its own network, mounts and processes: containerd, kubelet and kube-proxy on a root of its own.
# Started by machine.rs with N (its number), LAN (the control plane), DIR (of the cluster), BASE (what its root begins
# with), ARCHIVES (images), PROGRAMS (a folder with the kubelet) and GROUP (of processes).
set -eu
own=$DIR/n$N
root=$own/root
mkdir -p "$own"/{upper,work,root,var} "$DIR/disks"
mount -t overlay overlay -o "lowerdir=$BASE,upperdir=$own/upper,workdir=$own/work" "$root"
mount --make-rshared "$root"
mkdir -p "$root"/{proc,sys,dev,tmp,programs,cluster,disks,etc/cni/net.d,var/lib,run}
mount -t proc proc "$root/proc"
mount -t sysfs sys "$root/sys"
mount --rbind /sys/fs/cgroup "$root/sys/fs/cgroup"
mount --rbind /dev "$root/dev"
mount -t tmpfs run "$root/run"
mount --bind "$own/var" "$root/var/lib" # layers of images cannot lie on an overlay
mount --make-shared "$root/var/lib"
mount --bind "$PROGRAMS" "$root/programs"
mount --bind "$DIR" "$root/cluster"
mount --bind "$DIR/disks" "$root/disks"
mkdir -p "$root/var/lib/kubelet" "$root/run/netns"
ln -sf xtables-nft-multi "$root/usr/sbin/iptables"
ln -sf xtables-nft-multi "$root/usr/sbin/iptables-save"
ln -sf xtables-nft-multi "$root/usr/sbin/iptables-restore"
# Nobody answers there: an image that is missing is asked for nowhere.
echo "nameserver 127.0.0.1" >"$root/etc/resolv.conf"
: >"$root/etc/nothing"
echo "127.0.0.1 localhost" >"$root/etc/hosts"
printf '%032d\n' "$N" >"$root/etc/machine-id"
cat >"$root/etc/cni/net.d/10-pods.conflist" <<JSON
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": [[{"subnet": "10.244.$N.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
mkdir -p "$root/etc/containerd"
cat >"$root/etc/containerd/config.toml" <<TOML
version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  restrict_oom_score_adj = true
  disable_apparmor = true
  enable_unprivileged_ports = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
TOML
cat >"$root/etc/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupDriver: cgroupfs
cgroupRoot: /$GROUP/n$N
failCgroupV1: false
failSwapOn: false
clusterDNS: ["$LAN"]
clusterDomain: cluster.local
resolvConf: /etc/nothing
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
oomScoreAdj: 0
makeIPTablesUtilChains: false
evictionHard: { memory.available: 100Mi }
imageGCHighThresholdPercent: 100
enforceNodeAllocatable: []
YAML
export PATH=/programs:/usr/sbin:/usr/bin:/sbin:/bin
# `kubectl exec` begins at the root of these mounts, whatever chroot says: it must be the machine's.
cd "$root"
mount --move . /
chroot . containerd >"$own/containerd.log" 2>&1 &
for _ in $(seq 300); do chroot . ctr version >/dev/null 2>&1 && break; sleep 0.1; done
for image in "$ARCHIVES"/*.tar; do chroot . ctr -n k8s.io images import --no-unpack - <"$image" >/dev/null; done
# What is released next, for upgrades.
chroot . ctr -n k8s.io images tag localhost/my-grains:1 localhost/my-grains:2 >/dev/null
chroot . kubelet --config /etc/kubelet.yaml --kubeconfig "/cluster/n$N.conf" --cloud-provider="" --hostname-override "n$N" \
    --node-ip "${LAN%.*}.1$N" --node-labels "topology.kubernetes.io/zone=z$N" --root-dir /var/lib/kubelet >"$own/kubelet.log" 2>&1 &
chroot . kube-proxy --kubeconfig /cluster/admin.conf --hostname-override "n$N" --cluster-cidr 10.244.0.0/16 \
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 \
    --metrics-bind-address 127.0.0.1:10249 --proxy-mode iptables >"$own/kube-proxy.log" 2>&1 &
wait
