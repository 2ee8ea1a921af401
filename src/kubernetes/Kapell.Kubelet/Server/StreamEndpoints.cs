using System.Globalization;
using System.Runtime.Versioning;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Kubelet.Server;

/// <summary>Serves exec, attach and port-forward: gets a streaming URL from the runtime and relays the client's connection to it.</summary>
[SupportedOSPlatform("linux")]
internal sealed class StreamEndpoints(CriClient cri, RuntimeReader reader, KubeletOptions options, TimeProvider time)
{
    private const int CommandWordsMax = 10_000;

    public async Task ServeAsync(HttpContext context, string kind, Pod pod, string container)
    {
        CancellationToken cancellation = context.RequestAborted;
        RuntimePod runtime = await reader.PodAsync(pod.Uid, cancellation);
        if (!context.Request.Headers.ContainsKey("Upgrade"))
        {
            await KubeletServer.TextAsync(context, 400, "Upgrade request required");
            return;
        }

        if (kind == "portForward")
        {
            if (runtime.ReadySandbox is not { } sandbox)
            {
                await KubeletServer.TextAsync(context, 500, $"pod not found (\"{pod.Name}_{pod.Namespace}\")");
                return;
            }

            PortForwardRequest request = new() { PodSandboxId = sandbox.Id };
            if (StreamRelay.IsWebSocket(context) && !StreamRelay.IsWebSocketTunnel(context)
                && !TryPorts(context.Request.Query["port"], request.Port, out string why))
            {
                await KubeletServer.TextAsync(context, 400, why);
                return;
            }

            PortForwardResponse forward = await cri.Runtime.PortForwardAsync(request, cancellationToken: cancellation);
            await StreamRelay.PortForwardAsync(context, At(forward.Url), cancellation);
            return;
        }

        if (runtime.Latest(container) is not { State: RunState.Running } info)
        {
            await KubeletServer.TextAsync(context, 500, $"container not found (\"{container}\")");
            return;
        }

        StreamSelection streams = StreamSelection.Read(context.Request.Query);
        if (!streams.Stdin && !streams.Stdout && !streams.Stderr)
        {
            await KubeletServer.TextAsync(context, 400, "you must specify at least 1 of stdin, stdout, stderr");
            return;
        }

        await StreamRelay.RemoteCommandAsync(context, await ServerAsync(context, kind, info.Id, pod.Find(container), streams, cancellation),
            streams, cancellation);
    }

    /// <summary>
    /// Parses the <c>port</c> query parameters. The WebSocket protocol needs the ports up front, because it has two channels per port.
    /// </summary>
    /// <remarks>Kubernetes: staging/src/k8s.io/kubelet/pkg/cri/streaming/portforward/websocket.go NewV4Options</remarks>
    internal static bool TryPorts(StringValues asked, ICollection<int> ports, out string why)
    {
        why = asked.Count == 0 ? "query parameter \"port\" is required" : "";
        foreach (string text in asked.SelectMany(a => (a ?? "").Split(',')))
        {
            if (!ushort.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ushort port))
            {
                why = $"unable to parse \"{text}\" as a port";
            }
            else if (port == 0)
            {
                why = "port \"0\" must be > 0";
            }

            ports.Add(port);
        }

        return why.Length == 0;
    }

    private StreamingServer At(string url) => new(new Uri(url), options.StreamIdleMax, time);

    private async Task<StreamingServer> ServerAsync(
        HttpContext context, string kind, string id, ContainerSpec? spec, StreamSelection streams, CancellationToken cancellation)
    {
        if (kind == "attach")
        {
            // For attach, the TTY setting must be the one that the container was created with, not the client's.
            bool tty = spec?.Json.TryGetProperty("tty", out System.Text.Json.JsonElement t) == true
                && t.ValueKind == System.Text.Json.JsonValueKind.True;
            AttachRequest attach = new() { ContainerId = id, Stdin = streams.Stdin, Stdout = streams.Stdout,
                Stderr = streams.Stderr && !tty, Tty = tty };
            return At((await cri.Runtime.AttachAsync(attach, cancellationToken: cancellation)).Url);
        }

        ExecRequest exec = new() { ContainerId = id, Stdin = streams.Stdin, Stdout = streams.Stdout,
            Stderr = streams.Stderr && !streams.Tty, Tty = streams.Tty };
        exec.Cmd.AddRange(context.Request.Query["command"].Take(CommandWordsMax).Select(c => c ?? ""));
        return At((await cri.Runtime.ExecAsync(exec, cancellationToken: cancellation)).Url);
    }
}

/// <summary>The streams that a client requests. Both the API server's and the kubelet's parameter names are accepted.</summary>
internal sealed record StreamSelection(bool Stdin, bool Stdout, bool Stderr, bool Tty)
{
    public static StreamSelection Read(IQueryCollection query)
    {
        // If a parameter is repeated, its first value is used.
        bool Is(string name, string shortName) =>
            query[name].FirstOrDefault() is "true" or "1" || query[shortName].FirstOrDefault() is "true" or "1";
        return new StreamSelection(Is("stdin", "input"), Is("stdout", "output"), Is("stderr", "error"), Is("tty", "tty"));
    }
}
