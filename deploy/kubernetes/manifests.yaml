---
# Source: claudefs-csi/templates/rights.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: claudefs-csi-controller
  namespace: kube-system
---
# Source: claudefs-csi/templates/classes.yaml
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: claudefs
provisioner: csi.claudefs.io
allowVolumeExpansion: true
reclaimPolicy: Delete
mountOptions: []
---
# Source: claudefs-csi/templates/classes.yaml
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: claudefs-kv-cache
provisioner: csi.claudefs.io
allowVolumeExpansion: true
reclaimPolicy: Delete
mountOptions: []
parameters:
  cache: "on"

---
# Source: claudefs-csi/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: claudefs-csi-controller
rules:
  - {apiGroups: [""], resources: [nodes, pods], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattributesclasses], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments, volumeattachments/status], verbs: [get, list, watch, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get, list, watch, update]}
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents, volumesnapshotcontents/status]
    verbs: [get, list, watch, update, patch]
---
# Source: claudefs-csi/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: claudefs-csi-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: claudefs-csi-controller}
subjects:
  - {kind: ServiceAccount, name: claudefs-csi-controller, namespace: "kube-system"}
---
# Source: claudefs-csi/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: claudefs-csi-controller
  namespace: kube-system
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames:
      - csi-claudefs-io
      - external-attacher-leader-csi-claudefs-io
      - external-resizer-csi-claudefs-io
      - external-snapshotter-leader-csi-claudefs-io
    verbs: [get, update]
---
# Source: claudefs-csi/templates/rights.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: claudefs-csi-controller
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: claudefs-csi-controller}
subjects:
  - {kind: ServiceAccount, name: claudefs-csi-controller, namespace: "kube-system"}

---
# Source: claudefs-csi/templates/node.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: claudefs-csi-node
  namespace: kube-system
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: claudefs-csi-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: claudefs-csi-node}
    spec:
      # Mounts outlive this pod, so they need the host's network, processes and cgroups.
      hostNetwork: true
      hostPID: true
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      nodeSelector: {"kubernetes.io/os":"linux"}
      imagePullSecrets: []
      tolerations: [{operator: Exists}]
      containers:
        - name: driver
          image: claudefs-csi:0.5.0
          args:
            - --endpoint=unix:///var/lib/kubelet/plugins_registry/csi.claudefs.io.sock
            - --node-id=$(NODE_NAME)
            - --state=/state
            - --cgroups=/host/cgroup
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {privileged: true}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: state, mountPath: /state}
            - {name: cgroups, mountPath: /host/cgroup}
            - {name: pod-names, mountPath: /var/log/pods, readOnly: true}
      volumes:
        - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
        - {name: state, hostPath: {path: /var/lib/claudefs-csi, type: DirectoryOrCreate}}
        - {name: cgroups, hostPath: {path: /sys/fs/cgroup, type: Directory}}
        - {name: pod-names, hostPath: {path: /var/log/pods, type: DirectoryOrCreate}}

---
# Source: claudefs-csi/templates/controller.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: claudefs-csi-controller
  namespace: kube-system
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: claudefs-csi-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: claudefs-csi-controller}
    spec:
      serviceAccountName: claudefs-csi-controller
      priorityClassName: system-cluster-critical
      nodeSelector: {"kubernetes.io/os":"linux"}
      imagePullSecrets: []
      securityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      containers:
        - name: driver
          image: claudefs-csi:0.5.0
          args: ["--endpoint=unix:///csi/socket", --node-id=controller, --account=/account]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: &small
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: account, mountPath: /account, readOnly: true}
        - name: attacher
          image: registry.k8s.io/sig-storage/csi-attacher:v4.12.0
          args:
            - --csi-address=/csi/socket
            - --timeout=120s
            - --leader-election
          securityContext: *confined
          resources: *small
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
          args:
            - --csi-address=/csi/socket
            - --timeout=120s
            - --leader-election
          securityContext: *confined
          resources: *small
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
          args:
            - --csi-address=/csi/socket
            - --timeout=120s
            - --leader-election
          securityContext: *confined
          resources: *small
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
          args:
            - --csi-address=/csi/socket
            - --timeout=120s
            - --leader-election
            - --feature-gates=CSIVolumeGroupSnapshot=false
          securityContext: *confined
          resources: *small
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: socket
          emptyDir: {}
        - name: account
          secret:
            secretName: claudefs-account

---
# Source: claudefs-csi/templates/classes.yaml
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.claudefs.io
spec:
  attachRequired: true  # attaching gives a node its credential
  fsGroupPolicy: File  # the driver applies it, so the kubelet walks no tree
