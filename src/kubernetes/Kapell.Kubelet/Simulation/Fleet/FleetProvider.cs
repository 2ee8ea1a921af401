using System.Buffers.Binary;
using System.Net;
using System.Text.Json.Nodes;
using Google.Protobuf;
using Google.Protobuf.Collections;
using Kapell.Autoscaler.Protocol;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;
using Amount = Kapell.Autoscaler.Protocol.Quantity;
using NodeMessage = Kapell.Autoscaler.Protocol.Node;

namespace Kapell.Kubelet.Simulation.Fleet;

/// <summary>
/// Serves the cluster autoscaler's externalgrpc protocol with one node group, so that Kapell's or upstream's autoscaler can add and remove
/// simulated nodes. Has no authentication, so it listens only on loopback or a Unix socket.
/// </summary>
internal sealed class FleetProvider : IAsyncDisposable
{
    private const string GroupId = "simulated";
    private const string UnixScheme = "unix://";
    private const string Service = "/clusterautoscaler.cloudprovider.v1.externalgrpc.CloudProvider/";
    private const int FrameBytes = 5; // gRPC message prefix: compression flag and length
    private const int RequestBytesMax = 4 << 20;
    private readonly FleetNodes _nodes;
    private readonly FleetOptions _options;
    private readonly WebApplication _application;

    private FleetProvider(string address, FleetNodes nodes, FleetOptions options)
    {
        (_nodes, _options) = (nodes, options);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Logging.ClearProviders();
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k =>
        {
            k.AddServerHeader = false;
            k.Limits.MaxRequestBodySize = RequestBytesMax;
            if (address.StartsWith(UnixScheme, StringComparison.Ordinal))
            {
                k.ListenUnixSocket(address[UnixScheme.Length..], static l => l.Protocols = HttpProtocols.Http2);
            }
            else
            {
                k.Listen(IPEndPoint.Parse(address), static l => l.Protocols = HttpProtocols.Http2);
            }
        });
        _application = builder.Build();
        _application.Run(HandleAsync);
    }

    /// <exception cref="FlagException">The address is neither a Unix socket nor a loopback address with a port.</exception>
    public static async Task<FleetProvider> StartAsync(string address, FleetNodes nodes, FleetOptions options,
        CancellationToken cancellation)
    {
        if (address.StartsWith(UnixScheme + "/", StringComparison.Ordinal))
        {
            // Delete a stale socket of an earlier run. A non-empty file is not a socket: keep it, and let the bind fail.
            if (new FileInfo(address[UnixScheme.Length..]) is { Exists: true, Length: 0 } stale)
            {
                stale.Delete();
            }
        }
        else if (!IPEndPoint.TryParse(address, out IPEndPoint? port) || !IPAddress.IsLoopback(port.Address) || port.Port == 0)
        {
            throw new FlagException(
                $"--provider-address={address}: must be {UnixScheme}/PATH or 127.0.0.1:PORT, since any of its clients may add and remove "
                    + $"nodes");
        }

        FleetProvider provider = new(address, nodes, options);
        await provider._application.StartAsync(cancellation);
        return provider;
    }

    public async ValueTask DisposeAsync() => await _application.DisposeAsync();

    private async Task HandleAsync(HttpContext context)
    {
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);
        context.Response.ContentType = "application/grpc";
        IHeaderDictionary trailers = context.Features.Get<IHttpResponseTrailersFeature>()!.Trailers; // not null over HTTP/2
        try
        {
            string path = context.Request.Path.Value ?? "";
            IMessage? answer = body.Length < FrameBytes || !path.StartsWith(Service, StringComparison.Ordinal) ? null
                : await AnswerAsync(path[Service.Length..], body.ToArray().AsMemory(FrameBytes), context.RequestAborted);
            if (answer is null)
            {
                (trailers["grpc-status"], trailers["grpc-message"]) = ("12", "method not implemented for simulated nodes");
                return;
            }

            byte[] frame = new byte[FrameBytes + answer.CalculateSize()];
            BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), frame.Length - FrameBytes);
            answer.WriteTo(frame.AsSpan(FrameBytes));
            await context.Response.Body.WriteAsync(frame, context.RequestAborted);
            trailers["grpc-status"] = "0";
        }
        catch (Exception e) when (e is InvalidProtocolBufferException or ArgumentException or StatusException or HttpRequestException)
        {
            (trailers["grpc-status"], trailers["grpc-message"]) = ("9", Uri.EscapeDataString(e.Message));
        }
    }

    /// <returns>The response; null for an optional method that is not implemented.</returns>
    private async Task<IMessage?> AnswerAsync(string method, ReadOnlyMemory<byte> body, CancellationToken cancellation)
    {
        switch (method)
        {
            case "NodeGroups":
                return new NodeGroupsResponse { NodeGroups = { Group() } };
            case "NodeGroupForNode":
                int number = _options.NumberOf(NodeGroupForNodeRequest.Parser.ParseFrom(body.Span).Node?.Name ?? "");
                return new NodeGroupForNodeResponse { NodeGroup = _nodes.Members.Has(number) ? Group() : new NodeGroup() };
            case "Refresh":
                return new RefreshResponse();
            case "Cleanup":
                return new CleanupResponse();
            case "GPULabel":
                return new GPULabelResponse();
            case "GetAvailableGPUTypes":
                return new GetAvailableGPUTypesResponse();
            case "NodeGroupTargetSize":
                return new NodeGroupTargetSizeResponse { TargetSize = _nodes.Members.Count };
            case "NodeGroupNodes":
                InstanceStatus running = new() { InstanceState = InstanceStatus.Types.InstanceState.InstanceRunning };
                return new NodeGroupNodesResponse { Instances = { _nodes.Members.All()
                    .Select(n => new Instance { Id = _options.ProviderIdOf(n), Status = running }) } };
            case "NodeGroupTemplateNodeInfo":
                NodeMessage node = Template();
                return new NodeGroupTemplateNodeInfoResponse { NodeInfo = node, NodeBytes = node.ToByteString() };
            case "NodeGroupIncreaseSize":
                Grow(NodeGroupIncreaseSizeRequest.Parser.ParseFrom(body.Span).Delta);
                return new NodeGroupIncreaseSizeResponse();
            case "NodeGroupDecreaseTargetSize":
                return new NodeGroupDecreaseTargetSizeResponse(); // The target size always equals the actual size.
            case "NodeGroupDeleteNodes":
                foreach (ExternalGrpcNode gone in NodeGroupDeleteNodesRequest.Parser.ParseFrom(body.Span).Nodes)
                {
                    await _nodes.RemoveAsync(_options.NumberOf(gone.Name), cancellation);
                }

                return new NodeGroupDeleteNodesResponse();
            default:
                return null;
        }
    }

    private void Grow(int by)
    {
        if (by < 1 || _nodes.Members.Count + by > _options.NodesLimit)
        {
            throw new ArgumentException(
                $"the group has {_nodes.Members.Count} nodes and may have {_options.NodesLimit}: {by} more cannot be added");
        }

        _nodes.Grow(by);
    }

    private NodeGroup Group() =>
        new() { Id = GroupId, MinSize = _options.Nodes, MaxSize = _options.NodesLimit, Debug = "nodes without machines" };

    private NodeMessage Template()
    {
        JsonObject node = _nodes.Describe(0);
        NodeMessage template = new() { Metadata = new ObjectMeta { Name = node["metadata"].Text("name") }, Spec = new NodeSpec(),
            Status = new NodeStatus() };
        Fill(template.Metadata.Labels, node["metadata"]?["labels"], static v => v);
        Fill(template.Metadata.Annotations, node["metadata"]?["annotations"], static v => v);
        Fill(template.Status.Capacity, node["status"]?["capacity"], static v => new Amount { String = v });
        Fill(template.Status.Allocatable, node["status"]?["allocatable"], static v => new Amount { String = v });
        template.Spec.Taints.AddRange(
            (node["spec"]?["taints"] as JsonArray ?? []).Select(
                static t => new Taint { Key = t.Text("key"), Value = t.Text("value"), Effect = t.Text("effect") }));
        return template;
    }

    private static void Fill<T>(MapField<string, T> map, JsonNode? from, Func<string, T> value)
    {
        foreach ((string name, JsonNode? text) in from as JsonObject ?? [])
        {
            map[name] = value((string?)text ?? "");
        }
    }
}
