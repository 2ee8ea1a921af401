using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Control.Tests.Bench;
using Kapell.Control.Tests.Scripts;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Kubelet;

/// <summary>A kubelet on node n1 with the API server, and a signer of pod certificates that acts when the test says so.</summary>
internal sealed class CertificateBench : IDisposable
{
    public const string Signer = "example.com/signer";
    private readonly Stage _stage = new(SharedServer.Usual());

    public CertificateBench()
    {
        new ObjectCommands(_stage).Register();
        NodeCommands node = new(_stage);
        node.Register();
        Authority = NewAuthority();
        _stage.Do("node n1");
        _stage.Do("create serviceaccounts/app");
        _stage.Start(stopping => _stage.Components["kubelet"]("--register-node=false", stopping));
    }

    public X509Certificate2 Authority { get; }

    public FakeCluster Cluster => _stage.Cluster;

    public DateTimeOffset Now => DateTimeOffset.FromUnixTimeSeconds(_stage.Time.GetUtcNow().ToUnixTimeSeconds());

    /// <summary>The PodCertificateRequests that have no answer yet.</summary>
    public KubeObject[] Open => [.. Cluster.List("podcertificaterequests").Where(static r => !r.Status.Items("conditions").Any())];

    public X509Certificate2 NewAuthority()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = new("CN=ca", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        return request.CreateSelfSigned(Now.AddDays(-1), Now.AddDays(100));
    }

    /// <returns>The certificate as it must appear in a projected file.</returns>
    public string AddBundle(string suffix, X509Certificate2 authority, string label = "a", string signer = Signer)
    {
        string pem = authority.ExportCertificatePem() + "\n", name = $"{signer.Replace('/', ':')}:{suffix}";
        Cluster.Create(new JsonObject
        {
            ["apiVersion"] = "certificates.k8s.io/v1", ["kind"] = "ClusterTrustBundle",
            ["metadata"] = new JsonObject { ["name"] = name, ["labels"] = new JsonObject { ["set"] = label } },
            ["spec"] = new JsonObject { ["signerName"] = signer, ["trustBundle"] = pem },
        }.ToJsonString());
        return pem;
    }

    /// <summary>Creates a pod with the projected volumes v0, v1, ..., each with the given sources.</summary>
    public void AddPod(string name, params string[] sources)
    {
        string volumes = string.Join(", ", sources.Select(static (s, i) => $"{{name: v{i}, projected: {{sources: [{s}]}}}}"));
        string mounts = string.Join(", ", sources.Select(static (_, i) => $"{{name: v{i}, mountPath: /v{i}}}"));
        string container = $"{{name: a, image: a, volumeMounts: [{mounts}]}}";
        _stage.Do(
            $"create pods/{name} {{spec: {{nodeName: n1, serviceAccountName: app, containers: [{container}], volumes: [{volumes}]}}}}");
        Pass(3);
    }

    public void Pass(int seconds) => _stage.Pass(TimeSpan.FromSeconds(seconds));

    public string Phase(string pod) => Cluster.Get("pods/" + pod).Status.Text("phase");

    public string Read(string pod, string file, int volume = 0) => File.ReadAllText(
        Path.Combine(_stage.Folder, "memory", Cluster.Get("pods/" + pod).Uid, "kubernetes.io~projected", $"v{volume}", file));

    public string Events(string reason) =>
        string.Join('\n', Cluster.List("events").Where(e => e.Root.Text("reason") == reason).Select(static e => e.Root.Text("message")));

    /// <summary>Issues each open request for its maximum lifetime, to be refreshed after half of it.</summary>
    public void Sign()
    {
        using ECDsa key = Authority.GetECDsaPrivateKey()!;
        foreach (KubeObject open in Open)
        {
            PublicKey subject = CertificateRequest.LoadSigningRequest(Convert.FromBase64String(open.Spec.Text("stubPKCS10Request")),
                HashAlgorithmName.SHA256, CertificateRequestLoadOptions.SkipSignatureValidation).PublicKey;
            (DateTimeOffset now, long seconds) = (Now, open.Spec.Long("maxExpirationSeconds"));
            using X509Certificate2 leaf = new CertificateRequest(new("CN=" + open.Spec.Text("podName")), subject, HashAlgorithmName.SHA256)
                .Create(Authority.SubjectName, X509SignatureGenerator.CreateForECDsa(key), now, now.AddSeconds(seconds), [1]);
            Answer(open, "Issued", new JsonObject
            {
                ["certificateChain"] = leaf.ExportCertificatePem() + "\n", ["notBefore"] = KubeTime.Format(now),
                ["beginRefreshAt"] = KubeTime.Format(now.AddSeconds(seconds / 2)), ["notAfter"] = KubeTime.Format(now.AddSeconds(seconds)),
            });
        }

        Pass(3);
    }

    public void Answer(KubeObject request, string type, JsonObject status)
    {
        status["conditions"] = new JsonArray(new JsonObject
        {
            ["type"] = type, ["status"] = "True", ["reason"] = "Decided", ["message"] = "by the test", ["lastTransitionTime"] = Cluster.Now,
        });
        Cluster.SetStatus("podcertificaterequests/" + request.Name, status.ToJsonString());
    }

    public void Dispose()
    {
        _stage.Dispose();
        Authority.Dispose();
    }
}
