// Package kubernetes tests the Helm chart and the image on real Kubernetes; `make kubernetes` runs it.
//
// The scripts in node/ start one node with containerd, kube-proxy and CoreDNS, whose cache is that of kubeadm. The
// node has its own namespaces and cgroups, no route out, and can write only below its work folder. They need root,
// cgroup v1 and x86-64. It lacks further nodes, limits on the size of volumes, and NetworkPolicy.
//
// One release of three pods goes through all steps, while the program in client/ runs in a pod. After each step it
// reports every acknowledged message that is missing, and its longest wait.
package kubernetes
