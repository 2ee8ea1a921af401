using Google.Protobuf.Collections;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Autoscaler.Protocol;
using Kapell.Client;
using Kapell.Component.Ports;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

/// <summary>The client of a cloud provider that implements upstream's externalgrpc protocol.</summary>
internal sealed class ExternalProvider : INodeProvider, IDisposable
{
    private readonly GrpcChannel _channel;
    private readonly CloudProvider.CloudProviderClient _client;
    private readonly TimeSpan _timeout;
    // Cached by node UID: a node never changes its group.
    private readonly Dictionary<string, string> _groupOf = new(StringComparer.Ordinal);
    private readonly Dictionary<string, ExternalGroup> _groups = new(StringComparer.Ordinal);

    /// <param name="adjust">Changes the handler of a TCP address.</param>
    public ExternalProvider(ProviderSettings settings, Action<SocketsHttpHandler>? adjust = null)
    {
        _timeout = settings.Timeout;
        _channel = Open(settings, adjust);
        _client = new CloudProvider.CloudProviderClient(_channel);
    }

    public async Task<IReadOnlyList<INodeGroup>> GroupsAsync(CancellationToken cancellation)
    {
        await CallAsync("Refresh", (c, o) => c.RefreshAsync(new RefreshRequest(), o), cancellation);
        NodeGroupsResponse found = await CallAsync("NodeGroups", static (c, o) => c.NodeGroupsAsync(new NodeGroupsRequest(), o),
            cancellation);
        List<INodeGroup> groups = [];
        foreach (NodeGroup group in found.NodeGroups)
        {
            if (!_groups.TryGetValue(group.Id, out ExternalGroup? known) || known.MinSize != group.MinSize
                || known.MaxSize != group.MaxSize)
            {
                _groups[group.Id] = known = new ExternalGroup(this, group);
            }

            groups.Add(known);
        }

        return groups;
    }

    public async Task<string> GroupOfAsync(KubeObject node, CancellationToken cancellation)
    {
        if (!_groupOf.TryGetValue(node.Uid, out string? id))
        {
            NodeGroupForNodeResponse found = await CallAsync("NodeGroupForNode",
                (c, o) => c.NodeGroupForNodeAsync(new NodeGroupForNodeRequest { Node = Describe(node) }, o), cancellation);
            id = found.NodeGroup?.Id ?? "";
            if (id.Length > 0)
            {
                _groupOf.Add(node.Uid, id); // An empty result is not cached: the provider may learn of a node after the cluster does
            }
        }

        return id;
    }

    public void Dispose() => _channel.Dispose();

    /// <exception cref="ProviderException">The call failed or timed out. Unimplemented is passed on as an RpcException.</exception>
    internal async Task<T> CallAsync<T>(string method, Func<CloudProvider.CloudProviderClient, CallOptions, AsyncUnaryCall<T>> call,
        CancellationToken cancellation)
    {
        using CancellationTokenSource patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(_timeout);
        try
        {
            using AsyncUnaryCall<T> answer = call(_client, new CallOptions(cancellationToken: patience.Token));
            return await answer;
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested && e.StatusCode != StatusCode.Unimplemented)
        {
            throw new ProviderException(
                $"{method}: {(patience.IsCancellationRequested ? $"no answer within {_timeout.TotalSeconds} s" : e.Status.Detail)}");
        }
    }

    internal static ExternalGrpcNode Describe(KubeObject node)
    {
        ExternalGrpcNode described = new() { Name = node.Name, ProviderID = node.Spec.Text("providerID") };
        Fill(described.Labels, node.Labels);
        Fill(described.Annotations, node.Annotations);
        return described;
    }

    private static void Fill(MapField<string, string> map, IReadOnlyDictionary<string, string> from)
    {
        foreach ((string key, string value) in from)
        {
            map[key] = value;
        }
    }

    private static GrpcChannel Open(ProviderSettings settings, Action<SocketsHttpHandler>? adjust)
    {
        if (settings.Certificate is null && settings.Address.StartsWith(ProviderSettings.UnixScheme, StringComparison.Ordinal))
        {
            SocketsHttpHandler local = LocalSocket.Open(settings.Address[ProviderSettings.UnixScheme.Length..]);
            return GrpcChannel.ForAddress("http://localhost", new GrpcChannelOptions { HttpHandler = local, DisposeHttpClient = true });
        }

        // This handler opens its own connections. Otherwise gRPC's load balancer would, which can hang after a broken one.
        Uri server = new((settings.Certificate is null ? "http://" : "https://") + settings.Address);
        HttpMessageHandler handler = KubeClient.OpenTransport(
            new RestConfig { Server = server, Authorities = settings.Authorities, ClientCertificate = settings.Certificate });
        adjust?.Invoke((SocketsHttpHandler)handler);
        return GrpcChannel.ForAddress(server, new GrpcChannelOptions { HttpHandler = handler, DisposeHttpClient = true });
    }
}
