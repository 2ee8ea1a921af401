using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.History;

/// <summary>Serves <c>/kapell/store</c>: the status of the etcd members, for clients that cannot reach etcd themselves.</summary>
internal sealed class StoreEndpoint(ServerOptions options, TimeProvider time) : IPathEndpoint, IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);
    private readonly MemberStates _members = new(new EtcdClientOptions
    {
        Endpoints = options.EtcdServers, CaFile = options.EtcdCaFile, CertFile = options.EtcdCertFile, KeyFile = options.EtcdKeyFile,
        CallTimeout = Patience,
    }, time);

    public string Path => "/kapell/store";

    public void Dispose() => _members.Dispose();

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel)
    {
        IReadOnlyList<EtcdMemberState> members = await _members.ReadAsync(cancel);
        string NameOf(ulong id) => members.FirstOrDefault(m => m.Id == id)?.Name ?? "";
        JsonArray answers = [.. members.OrderBy(static m => m.Name, StringComparer.Ordinal).Select(JsonNode? (m) => new JsonObject
        {
            ["name"] = m.Name, ["learner"] = m.IsLearner, ["answers"] = m.Status is not null,
            ["leader"] = m.Status is null ? "" : NameOf(m.Status.Leader), ["term"] = m.Status?.Term ?? 0, ["log"] = m.Status?.LogIndex ?? 0,
            ["revision"] = m.Status?.Revision ?? 0,
        })];
        await Responses.WriteAsync(context, StatusCodes.Status200OK, JsonBytes.Of(new JsonObject { ["members"] = answers }),
            OutputFormat.ForErrors(context.Request), cancel);
    }
}
