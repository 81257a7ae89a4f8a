# A daily backup of the cluster of kubernetes.yaml. It waits for the secret flotilla-backup: see docs/kubernetes.md.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: flotilla-backup
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A failure shows in "flotilla health", and the next run continues where this one ended.
      backoffLimit: 0
      template:
        metadata:
          # With the label of the peers, this pod would count for their services and their PodDisruptionBudget.
          labels: { app: flotilla-backup }
        spec:
          restartPolicy: Never
          securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000, seccompProfile: { type: RuntimeDefault } }
          volumes:
            - name: passphrase
              secret: { secretName: flotilla-backup, items: [{ key: passphrase, path: passphrase }] }
            # The index of the backup is rebuilt here at each run. A claim in its place would keep it.
            - { name: tmp, emptyDir: {} }
          containers:
            - name: backup
              image: registry.example.com/flotilla:0.9.0
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              # Each command runs whatever became of the one before, and fails the job if it fails. Remove the prune if the target is append-only.
              command:
                - sh
                - -c
                - |
                  status=0
                  flotilla backup create "$BACKUP_TARGET" --passphrase-file /etc/flotilla-backup/passphrase || status=$?
                  flotilla backup prune "$BACKUP_TARGET" --keep daily=14,weekly=8,monthly=12 --yes || status=$?
                  flotilla backup check "$BACKUP_TARGET" --share 5% || status=$?
                  exit $status
              # The secret has BACKUP_TARGET, and for S3 the AWS_* variables. A folder as the target needs a claim that is mounted there.
              envFrom:
                - secretRef: { name: flotilla-backup }
              env:
                - { name: FLOTILLA_HOST, value: "flotilla:9094" }
                - name: FLOTILLA_BASIC_AUTH
                  valueFrom: { secretKeyRef: { name: flotilla, key: login } }
                - { name: XDG_CACHE_HOME, value: /tmp }
              resources:
                requests: { cpu: 100m, memory: 512Mi }
              volumeMounts:
                - { name: passphrase, mountPath: /etc/flotilla-backup, readOnly: true }
                - { name: tmp, mountPath: /tmp }
