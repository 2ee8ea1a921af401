using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Machinery;

namespace Kapell.Cluster.Servers;

/// <summary>
/// Runs on every server: gives the cluster's keys to machines that were invited as servers. See <see cref="ServerInvitation"/>.
/// </summary>
/// <param name="admitting">Called before a machine gets the keys.</param>
internal sealed class ServerAdmission(ClusterLayout layout, KeptClient<KubeClient> api, TimeProvider time, Action<string> say,
    Action admitting)
{
    /// <summary>
    /// The watch timeout. A new watch lists unanswered requests again, so this is shorter than the timeout in <see cref="ServerJoin"/>.
    /// </summary>
    private static readonly TimeSpan WatchMax = TimeSpan.FromSeconds(20);

    public Task WatchAsync(CancellationToken stopping) => api.UseAsync(async client =>
    {
        await foreach (WatchEvent change in client.WatchAsync(Resources.CertificateSigningRequests, "",
            ListOptions.None with { FieldSelector = "spec.signerName=" + ServerInvitation.Signer, Timeout = WatchMax }, stopping))
        {
            if (change.Type is WatchEventType.Added or WatchEventType.Modified)
            {
                await TryAnswerAsync(client, change.Object, stopping);
            }
        }

        return true;
    });

    /// <summary>Answers one request and reports a failure, so that a bad request does not block the others.</summary>
    private async Task TryAnswerAsync(KubeClient client, KubeObject request, CancellationToken stopping)
    {
        try
        {
            await AnswerAsync(client, request, stopping);
        }
        catch (StatusException e) when (e.IsConflict || e.IsNotFound)
        {
            // The request was answered by another server first, or deleted.
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            say($"the server's request {request.Name} was not answered, and is tried again: {e.Message}");
        }
    }

    private async Task AnswerAsync(KubeClient client, KubeObject request, CancellationToken stopping)
    {
        if (request.Annotations.ContainsKey(ServerInvitation.Sealed) || request.Status.Items("conditions").Any())
        {
            return;
        }

        string? refusal = await ServerInvitation.TakeAsync(client, request, time, stopping);
        string box = "";
        if (refusal is null)
        {
            try
            {
                box = ServerInvitation.Seal(ClusterState.Read(layout), request);
            }
            catch (Exception e) when (e is CryptographicException or FormatException or ArgumentException)
            {
                refusal = $"the certificate request has no usable key: {e.Message}";
            }
        }

        if (refusal is null)
        {
            admitting();
            await client.AnnotateAsync(Resources.CertificateSigningRequests, request.Key, ServerInvitation.Sealed, box, stopping);
            say($"a server joins: certificate request {request.Name}");
            return;
        }

        JsonObject json = request.ToNode();
        json["status"] = new JsonObject
        {
            ["conditions"] = new JsonArray(
                new JsonObject { ["type"] = "Denied", ["status"] = "True", ["reason"] = "InvitationRefused", ["message"] = refusal }),
        };
        await client.UpdateAsync(Resources.CertificateSigningRequests, request.Key, json, RequestOptions.For("approval"), stopping);
        say($"a machine was refused as a server ({request.Name}): {refusal}");
    }
}
