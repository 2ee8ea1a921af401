using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Transport.Probing;

namespace Kapell.Kubelet.Probing;

/// <summary>Runs the httpGet action of probes and hooks.</summary>
/// <remarks>Kubernetes: pkg/probe/http, pkg/kubelet/lifecycle/handlers.go</remarks>
internal static class HttpCalls
{
    private const int BodyBytesMax = 10 * 1024;

    public static async Task<HandlerResult> GetAsync(HandlerUse use, JsonElement get, string host, int port, CancellationToken cancellation)
    {
        try
        {
            // A container must not make the kubelet call other hosts. A probe checks its health, and not its certificate.
            using ProbeResponse response = await HttpProbe.SendAsync(
                Request(use, get, host, port), Redirects.SameHost, static name => ProbeTls.For(name, verifies: false), cancellation);
            return use == HandlerUse.Hook ? new HandlerResult(true, "") : await JudgeAsync(response, cancellation);
        }
        catch (Exception e) when (e is IOException or FormatException)
        {
            return new HandlerResult(false, e.Message);
        }
    }

    public static ProbeRequest Request(HandlerUse use, JsonElement get, string host, int port)
    {
        List<(string Name, string Value)> headers =
            [.. get.Items("httpHeaders").Select(static header => (Canonical(header.Text("name")), header.Text("value")))];
        headers.Add(("User-Agent", $"kube-{(use == HandlerUse.Hook ? "lifecycle" : "probe")}/{KubernetesVersion.MajorMinor}"));
        switch (headers.Find(static header => header.Name == "Accept").Value)
        {
            case null:
                headers.Add(("Accept", "*/*"));
                break;
            case "":
                headers.RemoveAll(static header => header.Name == "Accept");
                break;
        }

        string scheme = get.Text("scheme").Equals("https", StringComparison.OrdinalIgnoreCase) ? "https" : "http";
        return new ProbeRequest("GET", $"{scheme}://{ProbeDialer.Join(host, port)}{TargetOf(get.Text("path"))}", [.. headers], []);
    }

    private static string Canonical(string name) =>
        string.Concat(name.Select((c, i) => i == 0 || name[i - 1] == '-' ? char.ToUpperInvariant(c) : char.ToLowerInvariant(c)));

    // A path may be a whole URL, whose scheme and host do not count. One that is no valid URL is escaped.
    private static string TargetOf(string path)
    {
        string target = string.Join('/', path.Split('/').Select(Uri.EscapeDataString));
        if (GoUrl.TryParse(path, out GoUrl? url, out _) && url.Opaque.Length == 0)
        {
            target = url.EscapedPath + (path.AsSpan().IndexOfAny('?', '#') is >= 0 and int tail ? path[tail..] : "");
        }

        return target is "" or ['/' or '?', ..] ? target : "/" + target;
    }

    private static async Task<HandlerResult> JudgeAsync(ProbeResponse response, CancellationToken cancellation)
    {
        try
        {
            await response.ReadBodyAsync(BodyBytesMax, cancellation);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // Upstream discards the result of a probe whose body breaks off or stalls.
            return new HandlerResult(false, $"reading the response's body: {e.Message}") { IsUnknown = true };
        }

        return response.Code switch
        {
            >= 200 and < 300 => new HandlerResult(true, ""),
            >= 300 and < 400 => new HandlerResult(
                true, "Probe terminated redirects, Response body: " + Encoding.UTF8.GetString(response.Body), Warning: true),
            _ => new HandlerResult(false, $"HTTP probe failed with statuscode: {response.Code}"),
        };
    }
}
