using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Kubelet.Certificates;

/// <summary>Obtains a node's certificate through a CertificateSigningRequest.</summary>
/// <param name="serverNames">The subject alternative names of a serving certificate; empty for a client certificate.</param>
internal sealed class SigningRequests(string nodeName, IReadOnlyList<string> serverNames, TimeProvider time)
{
    private static readonly TimeSpan LookMin = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan LookMax = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(15);

    /// <summary>Generates a key, submits a CSR for it, and waits until the CSR is approved and signed.</summary>
    /// <returns>The certificate and its key as PEM.</returns>
    /// <exception cref="IOException">The request was denied, failed, or was not approved in time.</exception>
    public async Task<(string Certificate, string Key)> RequestAsync(KubeClient client, CancellationToken cancellation)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        KubeObject request = await client.CreateAsync(Resources.CertificateSigningRequests, "", Request(key), cancellation);
        long begun = time.GetTimestamp();
        for (TimeSpan wait = LookMin; request.Status.Text("certificate").Length == 0; wait = wait * 2 < LookMax ? wait * 2 : LookMax)
        {
            JsonElement end = request.Status.Items("conditions").FirstOrDefault(static c => c.Text("type") is "Denied" or "Failed");
            if (end.ValueKind == JsonValueKind.Object)
            {
                throw new IOException($"the signing request {request.Name} is {end.Text("type")}: {end.Text("reason")} "
                    + $"{end.Text("message")}");
            }

            if (time.GetElapsedTime(begun) > Patience)
            {
                throw new IOException($"CSR {request.Name} was not signed within 15 minutes; see kubectl get csr, and kubectl certificate "
                    + $"approve");
            }

            await time.DelayAsync(wait, cancellation);
            request = await client.GetAsync(Resources.CertificateSigningRequests, request.Key, cancellation);
        }

        return (Encoding.ASCII.GetString(GoBase64.Decode(request.Status.Text("certificate"))), key.ExportECPrivateKeyPem());
    }

    private JsonObject Request(ECDsa key)
    {
        X500DistinguishedNameBuilder subject = new();
        subject.AddCommonName("system:node:" + nodeName);
        subject.AddOrganizationName("system:nodes");
        CertificateRequest request = new(subject.Build(), key, HashAlgorithmName.SHA256);
        bool serves = serverNames.Count > 0;
        if (serves)
        {
            SubjectAlternativeNameBuilder names = new();
            foreach (string name in serverNames)
            {
                if (IPAddress.TryParse(name, out IPAddress? address))
                {
                    names.AddIpAddress(address);
                }
                else
                {
                    names.AddDnsName(name);
                }
            }

            request.CertificateExtensions.Add(names.Build());
        }

        return new JsonObject
        {
            ["apiVersion"] = "certificates.k8s.io/v1", ["kind"] = "CertificateSigningRequest",
            ["metadata"] = new JsonObject { ["generateName"] = "csr-" },
            ["spec"] = new JsonObject
            {
                ["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(request.CreateSigningRequestPem())),
                ["signerName"] = serves ? "kubernetes.io/kubelet-serving" : "kubernetes.io/kube-apiserver-client-kubelet",
                ["usages"] = new JsonArray("digital signature", serves ? "server auth" : "client auth"),
            },
        };
    }
}
