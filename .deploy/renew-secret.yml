# Renews the client certificate in a Kubernetes Secret every day. The container guide shows how to
# fill in the Secret's name, and the members' image, pull policy and pull secrets. On OpenShift, remove
# runAsUser and runAsGroup.
#
# A sidecar could renew only its pod's copy, so new pods would eventually get an expired certificate.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: SECRET_NAME-renew
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: SECRET_NAME-renew
rules:
  - { apiGroups: [""], resources: [secrets], resourceNames: [SECRET_NAME], verbs: [patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: SECRET_NAME-renew
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: SECRET_NAME-renew }
subjects:
  - { kind: ServiceAccount, name: SECRET_NAME-renew }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: SECRET_NAME-renew
spec:
  schedule: "@daily"
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      template:
        spec:
          serviceAccountName: SECRET_NAME-renew
          restartPolicy: Never
          enableServiceLinks: false
          imagePullSecrets:
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: renew
              image: IMAGE_NAME
              imagePullPolicy: IfNotPresent
              workingDir: /work
              env:
                - { name: SOURCE, value: /credentials }
                - { name: ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount }
                - { name: API, value: "https://kubernetes.default.svc" }
              command: [sh, -ec]
              # A mounted Secret is read-only, and the image has no kubectl.
              args:
                - |
                  install -D -m 600 -t copy "$SOURCE"/*
                  quorlet credentials renew copy
                  NODE_EXTRA_CA_CERTS="$ACCOUNT/ca.crt" node --input-type=module <<'END'
                  import { readFileSync } from "node:fs";
                  const { ACCOUNT, API } = process.env;
                  const account = (name) => readFileSync(`${ACCOUNT}/${name}`, "utf8").trim();
                  const data = {};
                  for (const name of ["ca.crt", "client.crt", "client.key", "endpoints"])
                    data[name] = readFileSync(`copy/${name}`, "base64");
                  const response = await fetch(`${API}/api/v1/namespaces/${account("namespace")}/secrets/SECRET_NAME`, {
                    method: "PATCH",
                    headers: { authorization: `Bearer ${account("token")}`, "content-type": "application/merge-patch+json" },
                    body: JSON.stringify({ data }),
                  });
                  const text = await response.text();
                  if (!response.ok) throw new Error(`cannot update the Secret: ${response.status} ${text}`);
                  END
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: credentials, mountPath: /credentials, readOnly: true }
                - { name: work, mountPath: /work }
          volumes:
            - { name: credentials, secret: { secretName: SECRET_NAME } }
            - { name: work, emptyDir: { medium: Memory } }
