using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Controllers.Shared;
using Kapell.Machinery;

namespace Kapell.Controllers.Certificates;

/// <summary>Approves a CertificateSigningRequest through its approval subresource.</summary>
internal static class CertificateApproval
{
    public static async Task ApproveAsync(this KubeClient client, KubeObject csr, string message, DateTimeOffset now,
        CancellationToken cancellation)
    {
        JsonObject json = csr.ToNode();
        Conditions.Set(json.Child("status"), "Approved", "True", "AutoApproved", message, now, withUpdateTime: true);
        await client.UpdateAsync(Resources.CertificateSigningRequests, csr.Key, json, RequestOptions.For("approval"), cancellation);
    }
}
