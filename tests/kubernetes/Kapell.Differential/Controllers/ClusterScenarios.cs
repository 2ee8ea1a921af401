using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Differential.Harness;
using static Kapell.Differential.Controllers.Phrases;

namespace Kapell.Differential.Controllers;

/// <summary>Scenarios for the controllers of Services, owners, quotas, namespaces and identities.</summary>
internal static class ClusterScenarios
{
    public static string[] Endpoints(Random random)
    {
        string Settings() => string.Join(", ",
            $"ports: [{{name: a, port: 80, targetPort: {random.Pick("80", "web")}}}{random.Maybe(", {name: b, port: 81}")}]",
            "selector: {app: a}", "publishNotReadyAddresses: " + random.Flag(),
            "trafficDistribution: " + random.Pick("null", "PreferSameZone", "PreferSameNode"));
        string Member(int number) => $"create Pod/p{number} " + Pod(
            [random.Maybe($"hostname: h{number}, subdomain: a")], $"nodeName: NS-{random.Next(2)}",
            container: random.Maybe($"ports: [{{name: web, containerPort: {random.Pick(8080, 8081)}}}]"),
            metadata: $"annotations: {{address: 192.0.2.{number}}}");

        return
        [
            Nodes(2), "create Service/a " + Spec(Settings(), random.Maybe("clusterIP: None")), $"{Member(1)}; {Member(2)}", "start",
            .. random.Walk(9, () =>
            [
                [Member(random.Next(3, 9)), "start"], [random.Mishap()], ["reap"], ["patch Service/a " + Spec(Settings())],
            ]),
            "patch Service/a " + Metadata(Hold), "delete Service/a", random.Mishap(), "patch Service/a " + Metadata("finalizers: null"),
        ];
    }

    public static string[] Mirrors(Random random)
    {
        string Address(int number) =>
            Map($"ip: '{random.Pick("192.0.2.", "192.0.2.", "2001:DB8::")}{number}'", random.Maybe("hostname: h"));
        string Subset(int number) => Map(
            $"addresses: [{Address(number)}]", random.Maybe($"notReadyAddresses: [{Address(number + 1)}]"),
            $"ports: [{{port: {random.Pick(80, 81)}}}]");
        string Subsets() => $"{{subsets: [{Subset(1)}, {Subset(3)}]}}";

        // If one change needs new slices of both families, upstream sometimes gives one an old slice's name, and fails to create it.
        string OfOneFamily() => Subsets().Replace("2001:DB8::", "192.0.2.", StringComparison.Ordinal);

        return
        [
            "create Service/a " + Spec("ports: [{port: 80}]"), "create Endpoints/a " + Subsets(),
            .. random.Walk(7, () =>
            [
                ["patch Endpoints/a " + OfOneFamily()], ["delete Endpoints/a", "create Endpoints/a " + Subsets()],
                ["patch Endpoints/a " + Metadata($"labels: {{endpointslice.kubernetes.io/skip-mirror: '{random.Flag()}'}}")],
                ["patch Endpoints/a " + Metadata($"{random.Pick("labels", "annotations")}: {{note: n{random.Next(3)}}}")],
            ]),
            "delete Service/a",
        ];
    }

    public static string[] Garbage(Random random)
    {
        List<string> made = [];
        List<string> creations = [];
        for (int number = 0; number < 8; number++)
        {
            IEnumerable<string> owners = made.Where(_ => random.OneIn(3)).Select(owner => Map(
                "apiVersion: " + (random.OneIn(12) ? "v0" : Kind.Named(owner.Split('/')[0]).ApiVersion), "kind: " + owner.Split('/')[0],
                "name: " + owner.Split('/')[1], $"uid: <{owner}>", "blockOwnerDeletion: true"));
            string target = $"{random.Pick("ConfigMap", "ConfigMap", "Secret", "PriorityClass")}/NS-{number}";
            creations.Add($"create {target} " + Metadata($"ownerReferences: [{string.Join(", ", owners)}]", random.Maybe(Hold, 4)));
            made.Add(target);
        }

        return
        [
            .. creations,
            .. random.Walk(8, () =>
            [
                [random.Delete(random.Pick<string>(made))], [random.Delete(made[random.Next(3)])],
                [$"patch {random.Pick<string>(made)} " + Metadata(random.Pick("finalizers: null", "ownerReferences: null"))],
            ]),
        ];
    }

    public static string[] Quotas(Random random)
    {
        string[] lines = ["pods", "requests.cpu", "count/secrets", "services.nodeports", "persistentvolumeclaims", "count/jobs.batch"];
        string Hard() => "hard: " + Map([.. lines.Select(line => random.Maybe($"{line}: {random.Next(1, 4)}"))]);

        // Each name is new: upstream charges a create that fails with 409 until its next recount.
        int number = 0;
        string scope = random.Pick("BestEffort", "NotBestEffort", "Terminating", "NotTerminating");
        return
        [
            Node(0), "create ResourceQuota/a " + Spec(Hard()), "create ResourceQuota/b " + Spec("hard: {pods: 9}", $"scopes: [{scope}]"),
            .. random.Walk(12, () =>
            [
                [$"create Pod/p{++number} " + Pod(container: Cpu(700))], [$"create Pod/p{number} " + Pod()], [random.Mishap(), "reap"],
                [$"patch {random.AnyPod()} " + Spec("activeDeadlineSeconds: 9000")], ["patch ResourceQuota/a " + Spec(Hard())],
                [$"create Secret/s{number}", $"delete Secret/s{number - random.Next(2)}"],
                [$"create Service/s{number} " + Spec("type: NodePort, ports: [{name: a, port: 1}, {name: b, port: 2}]")],
                [$"create PersistentVolumeClaim/c{number} " + Spec(Claim())],
            ]),
        ];
    }

    /// <summary>Service accounts and their tokens, the root certificate and aggregated roles; then the namespace is deleted.</summary>
    public static string[] Accounts(Random random)
    {
        const string Token =
            "{type: kubernetes.io/service-account-token, metadata: {annotations: {kubernetes.io/service-account.name: a}}}";
        string Part() => $"ClusterRole/NS-{random.Next(3)}";
        string Rules() => $"rules: [{{nonResourceURLs: [/{random.Next(3)}], verbs: [get]}}]";

        return
        [
            "create ClusterRole/NS {aggregationRule: {clusterRoleSelectors: [{matchLabels: {part: NS}}]}}",
            .. random.Walk(8, () =>
            [
                ["create ServiceAccount/a", "create Secret/t " + Token], ["delete ServiceAccount/" + random.Pick("a", "default")],
                [random.Pick("delete ConfigMap/kube-root-ca.crt", "patch ConfigMap/kube-root-ca.crt {data: {other: x}}")],
                ["delete " + Part()],
                [$"create {Part()} " + Map("metadata: {labels: {part: NS}}", Rules())],
            ]),
            "create ConfigMap/held " + Metadata(Hold), "delete Namespace/NS", "patch ConfigMap/held " + Metadata("finalizers: null"),
        ];
    }

    public static string[] Certificates(Random random)
    {
        string[] Ask(int number)
        {
            using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            CertificateRequest request = new(random.Pick("CN=user", "CN=system:node:a, O=system:nodes"), key, HashAlgorithmName.SHA256);
            string verdict = random.Pick("Approved", "Approved", "Denied");
            string signer = random.Pick("kube-apiserver-client", "kube-apiserver-client-kubelet", "kubelet-serving");
            return
            [
                $"create CertificateSigningRequest/NS-{number} " + Spec(
                    "request: " + Convert.ToBase64String(Encoding.ASCII.GetBytes(request.CreateSigningRequestPem())),
                    "signerName: kubernetes.io/" + signer,
                    $"usages: [digital signature, {random.Pick("client", "client", "server")} auth]"),
                $"approval CertificateSigningRequest/NS-{number} {{conditions: [{{type: {verdict}, status: 'True'}}]}}",
            ];
        }

        return [.. Enumerable.Range(0, 6).SelectMany(Ask)];
    }
}
