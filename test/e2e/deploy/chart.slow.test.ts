// What the Helm chart renders from its values. `npm run test:containers` runs it on Kubernetes.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse, parseAllDocuments } from "yaml";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { handOverMsMax, relayMsMax } from "../../../src/server/host/shutdownLimits.ts";
import { projectRoot } from "../../support/paths.ts";

type Parsed = ReturnType<typeof parse>;

const lacks = (command: string): boolean => spawnSync(command, ["--help"]).error !== undefined;
const needsHelm = { skip: lacks("helm") && "needs helm" };
const chart = join(projectRoot, ".deploy/helm/quorlet");
const backup = { enabled: true, to: "s3://bucket/main" };

/** @param values an object, or YAML text. */
function render(values: object | string, flags: readonly string[] = [chart]): readonly Parsed[] {
  const { status, stdout, stderr } = spawnSync("helm", ["template", "quorlet", ...flags, "-f-"], {
    input: typeof values === "string" ? values : JSON.stringify(values),
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(stderr);
  return parseAllDocuments(stdout).map((document) => document.toJS());
}

const ofKind = (objects: readonly Parsed[], kind: string): readonly Parsed[] =>
  objects.filter((object) => object.kind === kind);

/** The members' pod, then the backup's. */
const podsOf = (objects: readonly Parsed[]): readonly Parsed[] =>
  ["StatefulSet", "Deployment"]
    .flatMap((kind) => ofKind(objects, kind))
    .map(({ spec }) => spec.template);

test("the number of replicas may be in quotes", needsHelm, () => {
  assert.equal(ofKind(render({ replicas: "5" }), "StatefulSet")[0].spec.replicas, 5);
  assert.throws(() => render({ replicas: "five" }), /replicas/);
});

test("the members get --production only if the value is set", needsHelm, () => {
  const argsOf = (values: object): string[] => podsOf(render(values))[0].spec.containers[0].args;
  assert.deepEqual(argsOf({ production: true }), [...argsOf({}), "--production"]);
  assert.throws(() => render({ production: "false" }), /production/);
});

test("numbers keep their digits, or are rejected", needsHelm, () => {
  const recovery = { from: backup.to, toRevision: 220_000_000_000_001 };
  const objects = render({ image: { tag: 20261226 }, storage: { size: 8e9 }, backup, recovery });

  const containers = podsOf(objects).map(({ spec }) => spec.containers[0]);
  assert.deepEqual(
    containers.map(({ image }) => image),
    ["quorlet:20261226", "quorlet:20261226"],
  );
  assert.ok(containers[0].args.includes("--to-revision=220000000000001"));
  const [claim] = ofKind(objects, "StatefulSet")[0].spec.volumeClaimTemplates;
  assert.equal(claim.spec.resources.requests.storage, 8e9);

  for (const tag of ["1.10", "12345678901234567890", "1234e56"]) {
    assert.throws(() => render(`image: { tag: ${tag} }`), /must be in quotes/, tag);
  }
});

test("a misspelt value is rejected at every level", needsHelm, () => {
  const defaults = parse(readFileSync(join(chart, "values.yaml"), "utf8"));
  const freeForm = /labels$|annotations$|^nodeSelector$|^requests$/i;
  const typos: string[] = [];
  const addTypos = (values: Parsed): void => {
    for (const [key, value] of Object.entries(values)) {
      if (value?.constructor === Object && !freeForm.test(key)) addTypos(value);
    }
    const typo = `typo${typos.length}x`;
    typos.push(typo);
    values[typo] = 1;
  };
  addTypos(defaults);

  assert.throws(
    () => render(defaults),
    ({ message }: Error) => typos.every((typo) => message.includes(typo)),
  );
});

test("the values of 0.15.0 render the same pods without the new defaults", needsHelm, () => {
  // `helm upgrade --reuse-values` replaces the chart's defaults with the old ones.
  const old = join(tempDir(), "quorlet");
  cpSync(chart, old, { recursive: true });
  cpSync(join(projectRoot, "test/e2e/deploy/values-0.15.0.yaml"), join(old, "values.yaml"));

  const pods = podsOf(render({ backup }, [old]));

  assert.deepEqual(pods, podsOf(render({ backup })));
  for (const { spec } of pods) assert.equal(spec.securityContext.runAsUser, 10_001);
});

test("a pod serves until the Service has removed it, and then has time to relay", needsHelm, () => {
  const [{ spec }] = podsOf(render({}));
  const [command, seconds] = spec.containers[0].lifecycle.preStop.exec.command;
  assert.equal(command, "sleep");
  const stopMs = 1_000 * Number(seconds) + relayMsMax + handOverMsMax;
  assert.ok(stopMs < 1_000 * spec.terminationGracePeriodSeconds);
});

test("OpenShift assigns the IDs, and values override security contexts", needsHelm, () => {
  const onOpenShift = [chart, "--api-versions", "security.openshift.io/v1"];
  const ids = (objects: readonly Parsed[]): readonly unknown[] =>
    podsOf(objects).map(({ spec: { securityContext: context } }) => {
      assert.equal(context.runAsNonRoot, true);
      return [context.runAsUser, context.runAsGroup, context.fsGroup].join();
    });

  assert.deepEqual(ids(render({ backup }, onOpenShift)), [",,", ",,"]);
  assert.deepEqual(ids(render({ platformAssignsIds: true })), [",,"]);

  const values = {
    platformAssignsIds: false,
    podSecurityContext: { runAsUser: 1000, fsGroup: 0 },
    securityContext: { readOnlyRootFilesystem: false },
  };
  const objects = render({ ...values, backup }, onOpenShift);

  assert.deepEqual(ids(objects), ["1000,10001,0", "1000,10001,0"]);
  for (const { spec } of podsOf(objects)) {
    assert.deepEqual(spec.containers[0].securityContext, {
      allowPrivilegeEscalation: false,
      capabilities: { drop: ["ALL"] },
      readOnlyRootFilesystem: false,
    });
  }
});

test("labels, variables and annotations are added, and selectors still match", needsHelm, () => {
  const extraEnv = [{ name: "TZ", value: "a: b" }];
  const annotations = { "eks.amazonaws.com/role-arn": "role" };
  const podLabels = { tier: "1", "app.kubernetes.io/name": "other" };
  const objects = render({
    commonLabels: { team: "true", "app.kubernetes.io/instance": "other" },
    podLabels,
    extraEnv,
    backup: { ...backup, podLabels, extraEnv, serviceAccount: { annotations } },
    serviceMonitor: { enabled: true },
    prometheusRule: { enabled: true },
  });

  for (const { metadata } of objects) assert.equal(metadata.labels.team, "true");
  for (const { spec } of objects.filter((object) => object.spec?.template)) {
    const { labels } = spec.template.metadata;
    assert.deepEqual(labels, { ...labels, ...spec.selector.matchLabels, team: "true", tier: "1" });
    assert.deepEqual(spec.template.spec.containers[0].env.at(-1), extraEnv[0]);
  }

  const annotated = ofKind(objects, "ServiceAccount").filter((one) => one.metadata.annotations);
  assert.deepEqual(
    annotated.map(({ metadata }) => [metadata.name, metadata.annotations]),
    [[podsOf(objects)[1].spec.serviceAccountName, annotations]],
  );
});

test("a recovery reaches S3 with the backup's CA file and proxy", needsHelm, () => {
  const variable = (name: string, value = "backup") => ({ name, value });
  const names = ["AWS_CA_BUNDLE", "https_proxy", "NO_PROXY", "AWS_ACCESS_KEY_ID", "NODE_OPTIONS"];
  const values = {
    extraEnv: [variable("NO_PROXY", "member")],
    backup: { ...backup, filesSecret: "files", extraEnv: names.map((name) => variable(name)) },
  };
  const accessOf = (recovery: object): object => {
    const [members, backupPod] = podsOf(render({ ...values, recovery })).map(({ spec }) => spec);
    const mountOf = (pod: Parsed, name: string): Parsed =>
      pod.containers[0].volumeMounts.find((mount: Parsed) => mount.name === name)?.mountPath;
    const volume = members.volumes.find(
      ({ name }: Parsed) => mountOf(members, name) === mountOf(backupPod, "files"),
    );
    return { files: volume?.secret, env: members.containers[0].env.slice(2) };
  };

  assert.deepEqual(accessOf({ from: backup.to }), {
    files: { secretName: "files", optional: true },
    env: [...values.extraEnv, variable("AWS_CA_BUNDLE"), variable("https_proxy")],
  });
  assert.deepEqual(accessOf({ from: "s3://other/main", filesSecret: "other" }), {
    files: { secretName: "other", optional: false },
    env: values.extraEnv,
  });
  assert.deepEqual(accessOf({ filesSecret: "other" }), { files: undefined, env: values.extraEnv });
});

test("a recovery gets the variables that the backup's proxy refers to", needsHelm, () => {
  const extraEnv = [
    { name: "PASSWORD", valueFrom: { secretKeyRef: { name: "proxy", key: "password" } } },
    { name: "UNUSED", value: "1" },
    { name: "LOGIN", value: "$(NAME):$(PASSWORD)$$(UNUSED)" },
    { name: "HTTPS_PROXY", value: "http://$(LOGIN)@proxy" },
  ];
  const envOf = (envSecret: string): object => {
    const values = { backup: { ...backup, envSecret: "s3", extraEnv } };
    const [members] = podsOf(render({ ...values, recovery: { from: backup.to, envSecret } }));
    return members.spec.containers[0].env.slice(2);
  };

  const copies = extraEnv.toSpliced(1, 1);
  assert.deepEqual(envOf("s3"), copies);

  const secretKeyRef = { name: "s3", key: "NAME", optional: true };
  assert.deepEqual(envOf("other"), [{ name: "NAME", valueFrom: { secretKeyRef } }, ...copies]);
});

test("the PrometheusRule alerts for the monitored Services only", {
  skip: needsHelm.skip || (lacks("promtool") && "needs promtool"),
}, () => {
  const enabled = { enabled: true };
  const objects = render({ backup, serviceMonitor: enabled, prometheusRule: enabled });
  const [{ port }] = ofKind(objects, "ServiceMonitor")[0].spec.endpoints;
  const jobs = ofKind(objects, "Service")
    .filter(({ spec }) => spec.ports.some(({ name }: Parsed) => name === port))
    .map(({ metadata }) => metadata.name);
  assert.deepEqual(jobs.toSorted(), ["quorlet-backup", "quorlet-members"]);

  const targets = [
    ...jobs.map((job) => `{job="${job}",namespace="default"}`),
    '{job="quorlet-members",namespace="staging"}',
    '{job="kube-etcd",namespace="default"}',
  ];
  const scenario = {
    interval: "1m",
    input_series: targets.flatMap((labels) =>
      ["up", "etcd_server_has_leader"].map((name) => ({ series: name + labels, values: "0x10" })),
    ),
    promql_expr_test: [
      {
        expr: 'count by (job, namespace) (ALERTS{alertstate="firing"})',
        eval_time: "10m",
        exp_samples: targets.slice(0, jobs.length).map((labels) => ({ labels, value: 2 })),
      },
    ],
  };

  const directory = tempDir();
  const rules = join(directory, "rules.json");
  const tests = join(directory, "tests.json");
  writeFileSync(rules, JSON.stringify(ofKind(objects, "PrometheusRule")[0].spec));
  writeFileSync(tests, JSON.stringify({ rule_files: [rules], tests: [scenario] }));

  const result = spawnSync("promtool", ["test", "rules", tests], { encoding: "utf8" });
  assert.equal(result.status, 0, result.stdout + result.stderr);
});
