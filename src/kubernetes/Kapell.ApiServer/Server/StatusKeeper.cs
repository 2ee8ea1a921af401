using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.Machinery;
using Kapell.Machinery.Apply;

namespace Kapell.ApiServer.Server;

/// <summary>Writes a status that the API server itself computes for each object of a small resource, after every change.</summary>
internal sealed class StatusKeeper
{
    private readonly IObjectStore _store;
    private readonly ObjectMirror[] _mirrors;
    private readonly Func<KubeObject, JsonObject?> _statusOf;
    private readonly Channel<bool> _changed = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <param name="statusOf">Returns an object's new status; null if it is up to date.</param>
    /// <param name="mirrors">The resource, and then the others that its status depends on.</param>
    public StatusKeeper(IObjectStore store, Func<KubeObject, JsonObject?> statusOf, params ObjectMirror[] mirrors)
    {
        (_store, _statusOf, _mirrors) = (store, statusOf, mirrors);
        Array.ForEach(mirrors, m => m.Listen(_ => _changed.Writer.TryWrite(true), _ => _changed.Writer.TryWrite(true)));
    }

    /// <summary>If set, a status is applied in this manager's name. Otherwise it replaces the stored one.</summary>
    public (string Manager, TimeProvider Time)? Applier { get; init; }

    public async Task RunAsync(CancellationToken cancellation)
    {
        await Task.WhenAll(_mirrors.Select(static m => m.Synced)).WaitAsync(cancellation);
        _changed.Writer.TryWrite(true); // a failed pass is repeated when this task is restarted
        while (await _changed.Reader.ReadAsync(cancellation))
        {
            foreach (KubeObject seen in _mirrors[0].All.OrderBy(static o => o.Name, StringComparer.Ordinal))
            {
                if (_statusOf(seen) is { } status)
                {
                    await WriteAsync(seen, status, cancellation);
                }
            }
        }
    }

    private async Task WriteAsync(KubeObject seen, JsonObject status, CancellationToken cancellation)
    {
        try
        {
            await _store.UpdateAsync(_mirrors[0].Resource, seen.Key, new Preconditions(seen.Uid, seen.ResourceVersion), current =>
            {
                if (Applier is (string manager, TimeProvider time))
                {
                    string version = current.Text("apiVersion");
                    JsonObject config = new() { ["apiVersion"] = version, ["status"] = status.DeepClone() };
                    return ServerSideApply.Apply(current, config, manager, force: true, version, "status", time.GetUtcNow(),
                        BuiltinSchemas.Set.Get(_mirrors[0].Resource.SchemaName));
                }

                current["status"] = status.DeepClone();
                return current;
            }, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound || e.IsConflict)
        {
            // The object has changed meanwhile; its watch event triggers another pass.
        }
    }
}
