using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>Runs one case of <c>cases.txt</c>, whose head explains the notation, in its own namespaces and on its own ports.</summary>
internal sealed partial class GatewayCase(GatewayLab lab, int number, string text)
{
    private const int Spread = 100;
    private readonly string _space = $"case{number}";
    private readonly int _port = lab.FirstPort + (2 * number);

    /// <returns>The first step that fails, with what happened; null if all pass.</returns>
    public async Task<string?> RunAsync()
    {
        foreach (string space in text.Contains("$O", StringComparison.Ordinal) ? [_space, _space + "-other"] : new[] { _space })
        {
            await lab.ApplyAsync("Namespace", new("", space), "", $"labels: {{team: {space}}}");
            await Task.WhenAll(lab.Backends.Ports.Keys.Where(text.Contains).Select(name => lab.ServeAsync(space, name)));
        }

        List<string> checks = [];
        string gateway = text.Contains("\nGateway ", StringComparison.Ordinal) ? "" : "Gateway g: listeners: [{name: web, HTTP}]\n";
        foreach (string step in Expand(gateway + text).Split('\n', StringSplitOptions.RemoveEmptyEntries).Append(""))
        {
            if (step is ['>' or '?', ..])
            {
                checks.Add(step);
                continue;
            }

            // Consecutive checks must hold together, so that a refusal does not pass merely because the route has not arrived yet.
            if (await GatewayLab.UntilAsync(() => FirstFailureAsync(checks)) is { } failure)
            {
                return failure;
            }

            checks.Clear();
            await (step.Length > 0 ? ChangeAsync(step) : Task.CompletedTask);
        }

        return null;
    }

    /// <summary>Lists a status as words: each condition, and each listener's routes and kinds. Stale conditions are left out.</summary>
    public static IEnumerable<string> Describe(KubeObject o) => new[] { o.Status }.Concat(o.Status.Items("listeners"))
        .Concat(o.Status.Items("parents")).Concat(o.Status.Items("ancestors")).SelectMany(part => part.Items("conditions")
            .Where(c => c.Long("observedGeneration") == o.Generation)
            .SelectMany(static c => new[] { $"{c.Text("type")}={c.Text("status")}", $"{c.Text("type")}={c.Text("reason")}" })
            .Concat(part.Has("attachedRoutes") ? [$"routes={part.Long("attachedRoutes")}",
                "kinds=" + string.Join(',', part.Items("supportedKinds").Select(static k => k.Text("kind")).Order())] : [])
            .Concat(part.Items("addresses").Take(1).Select(static _ => "address"))
            .Select(word => (part.Text("name") is { Length: > 0 } name ? name + "." : "") + word));

    private static string? Compare(string step, IEnumerable<string> wanted, List<string> seen) =>
        wanted.All(w => w is ['!', .. var absent] ? !seen.Any(s => s.StartsWith(absent, StringComparison.Ordinal))
            : w.Split('|').Any(seen.Contains))
            ? null : $"{step}\n  got: {string.Join(' ', seen)}";

    private string Expand(string steps) => Shorthand().Replace(steps.Replace("\n ", " ", StringComparison.Ordinal), m => m.Value switch
    {
        "$N" => _space,
        "$O" => _space + "-other",
        "$D" => _space + ".test",
        "$A" => $"{_port}",
        "$B" => $"{_port + 1}",
        "$I" => $"{lab.IngressPorts.Http}",
        "$S" => $"{lab.IngressPorts.Https}",
        "$C" => GatewayLab.Controller,
        "$G" => "group: gateway.networking.k8s.io",
        "$T" => JsonSerializer.Serialize(lab.Backends.Authority),
        "$U" => JsonSerializer.Serialize(EchoBackends.Certificate("backend.test").Pem),
        ", HTTP" => $", protocol: HTTP, port: {_port}",
        ", HTTPS" => $", protocol: HTTPS, port: {_port + 1}",
        ", TLS" => $", protocol: TLS, port: {_port + 1}, tls: {{mode: Passthrough}}",
        ['@', .. var name] => $"backendRefs: [{{name: {name}, port: 80}}]",
        ['^', .. var name] => "http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: " + name + ", port: {number: 80}}}}]}",
        ['~', .. var path] => $"matches: [{{path: {{type: PathPrefix, value: {path}}}}}]",
        "+URLRewrite" => "type: URLRewrite, urlRewrite",
        "+CORS" => "type: CORS, cors",
        ['+', .. var type] => $"type: {type}, {char.ToLowerInvariant(type[0])}{type[1..]}",
        var other => throw new FormatException(other),
    });

    private ObjectKey KeyOf(string kind, string name) =>
        name.Split('/') is [var space, var rest] ? new(space, rest) : new(kind is "GatewayClass" ? "" : _space, name);

    private async Task ChangeAsync(string step)
    {
        if (step == "later")
        {
            long second = TimeProvider.System.GetUtcNow().ToUnixTimeSeconds();
            await GatewayLab.UntilAsync(() => Task.FromResult(TimeProvider.System.GetUtcNow().ToUnixTimeSeconds() > second ? null : ""));
            return;
        }

        if (step.Split(' ') is ["-", var deleted, var named])
        {
            await lab.Client.DeleteAsync(GatewayLab.ResourceOf(deleted), KeyOf(deleted, named), DeleteOptions.None, CancellationToken.None);
            return;
        }

        string[] words = step.Split(' ', 3);
        (string kind, ObjectKey key, string body) = (words[0], KeyOf(words[0], words[1].TrimEnd(':')), words[2]);
        string[] parts = body.Split(" & ");
        await lab.ApplyAsync(kind, key, kind switch
        {
            "Secret" when body.Split(' ') is ["for", var host] => "type: kubernetes.io/tls, " + EchoBackends.Certificate(host).Data,
            "Secret" when body.Split(' ') is ["issued", "for", var host] => "type: kubernetes.io/tls, " + TestAuthority.Issue(host),
            "Secret" or "ConfigMap" or "EndpointSlice" => parts[0],
            "Gateway" when !body.Contains("gatewayClassName", StringComparison.Ordinal) => $"spec: {{gatewayClassName: test, {body}}}",
            "HTTPRoute" or "GRPCRoute" or "TLSRoute" when !body.Contains("parentRefs", StringComparison.Ordinal) =>
                $"spec: {{parentRefs: [{{name: g}}], {body}}}",
            _ => $"spec: {{{parts[0]}}}",
        }, parts.ElementAtOrDefault(1) ?? "");
    }

    private async Task<string?> FirstFailureAsync(List<string> checks)
    {
        foreach (string step in checks)
        {
            string[] sides = step.Split(" -> "), asked = sides[0].Split(' '),
                wanted = sides[1].Split(' ', StringSplitOptions.RemoveEmptyEntries);
            if (await (asked[0] == "?" ? StatusAsync(step, asked[1], asked[2], wanted) : RequestAsync(step, asked, wanted)) is { } failure)
            {
                return failure;
            }
        }

        return null;
    }

    private async Task<string?> StatusAsync(string step, string kind, string name, string[] wanted) =>
        Compare(step, wanted, [.. Describe(
            await lab.Client.GetAsync(GatewayLab.ResourceOf(kind), KeyOf(kind, name), CancellationToken.None))]);

    private async Task<string?> RequestAsync(string step, string[] asked, string[] wanted)
    {
        string url = asked[2][0] == '/' ? $"http://{_space}.test:{_port}{asked[2]}" : asked[2], body = $"{Guid.NewGuid()}";
        if (asked[0] == ">")
        {
            return Compare(step, wanted, await GatewayProbe.SendAsync(asked[1], url, asked[3..]));
        }

        for (int i = 0; i < Spread; i++)
        {
            await GatewayProbe.SendAsync(asked[1], url, asked[3..], body);
        }

        // A mirror's last copy may still be on its way.
        await Task.Delay(TimeSpan.FromMilliseconds(50), TimeProvider.System, CancellationToken.None);
        return wanted.Select(static w => w.Split('=', '-')).All(w => lab.Backends.Hits.GetValueOrDefault((w[0], body)) is var hits
            && hits >= int.Parse(w[1], null) && hits <= int.Parse(w[^1], null)) ? null
            : $"{step}\n  got: {string.Join(' ', lab.Backends.Hits.Where(h => h.Key.Body == body))}";
    }

    [GeneratedRegex(@"\$[A-Z]|, (HTTPS?|TLS)\b|[@^][a-z]+|~/[\w/.-]*|\+[A-Z]\w+")]
    private static partial Regex Shorthand();
}
