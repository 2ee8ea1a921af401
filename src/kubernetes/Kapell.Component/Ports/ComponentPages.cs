using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Component.Settings;
using Kapell.Machinery;

namespace Kapell.Component.Ports;

/// <summary>
/// A component's diagnostic pages: <c>/statusz</c>, <c>/flagz</c> and <c>/configz</c>. The first two are plain text, or JSON if the client
/// asks for the kinds of <c>config.k8s.io/v1alpha1</c>. The port that serves them does the authorization.
/// </summary>
/// <param name="component">Upstream's name of the program.</param>
/// <param name="paths">The other paths of the same port.</param>
public sealed class ComponentPages(string component, FlagSet flags, ReportedVersion version, IReadOnlyList<string> paths, TimeProvider time)
{
    private const string Text = "text/plain; charset=utf-8";
    private readonly DateTimeOffset _started = time.GetUtcNow();

    /// <summary>The component's upstream name, such as <c>kube-scheduler</c>.</summary>
    public string Component => component;

    /// <summary>The key and content of <c>/configz</c>; null for a component without that page.</summary>
    public (string Key, JsonObject Value)? Configuration { get; init; }

    /// <summary>The paths that <see cref="Answer"/> serves.</summary>
    public IReadOnlyList<string> Paths => Configuration is null ? ["/flagz", "/statusz"] : ["/configz", "/flagz", "/statusz"];

    /// <summary>Returns the status code, content type and body of the page at a path.</summary>
    /// <param name="accept">The request's Accept header.</param>
    /// <returns>Null if the path is not one of <see cref="Paths"/>.</returns>
    public (int Code, string Type, string Body)? Answer(string path, string accept) => path switch
    {
        "/statusz" => Wants(accept, "Statusz") ? Structured("Statusz", Status()) : (200, Text, StatusText()),
        "/flagz" => Wants(accept, "Flagz") ? Structured("Flagz", Flags())
            : (200, Text, Head("flagz") + string.Concat(FlagNames.Select(n => $"{n}={flags.ValueOf(n)}\n"))),
        "/configz" when Configuration is var (key, value) =>
            (200, "application/json", new JsonObject { [key] = value.DeepClone() }.ToJsonString()),
        _ => null,
    };

    private IEnumerable<string> FlagNames => flags.Names.Order(StringComparer.Ordinal);

    private IEnumerable<string> AllPaths => paths.Concat(Paths).Order(StringComparer.Ordinal);

    private static bool Wants(string accept, string kind) => accept.Split(',').Any(type =>
        type.Split(';', StringSplitOptions.TrimEntries) is ["application/json", .. string[] parameters]
        && parameters.Contains("as=" + kind));

    private (int, string, string) Structured(string kind, JsonObject body)
    {
        body.Insert(0, "kind", kind);
        body.Insert(1, "apiVersion", "config.k8s.io/v1alpha1");
        body.Insert(2, "metadata", new JsonObject { ["name"] = component });
        return (200, "application/json", body.ToJsonString());
    }

    private JsonObject Flags() =>
        new() { ["flags"] = new JsonObject(FlagNames.Select(n => KeyValuePair.Create(n, (JsonNode?)flags.ValueOf(n)))) };

    private JsonObject Status() => new()
    {
        ["startTime"] = KubeTime.Format(_started), ["uptimeSeconds"] = (long)(time.GetUtcNow() - _started).TotalSeconds,
        ["goVersion"] = RuntimeInformation.FrameworkDescription, ["binaryVersion"] = version.GitVersion[1..],
        ["emulationVersion"] = $"1.{version.EmulatedMinor}", ["paths"] = new JsonArray([.. AllPaths.Select(static p => (JsonNode)p)]),
    };

    private string StatusText()
    {
        TimeSpan up = time.GetUtcNow() - _started;
        return Head("statusz") + string.Create(CultureInfo.InvariantCulture,
            $"Started: {_started:ddd MMM d HH:mm:ss 'UTC' yyyy}\nUp: {(long)up.TotalHours} hr {up.Minutes:00} min {up.Seconds:00} sec\n"
            + $"Go version: {RuntimeInformation.FrameworkDescription}\nBinary version: {version.GitVersion[1..]}\n"
            + $"Emulation version: 1.{version.EmulatedMinor}\nPaths: {string.Join(' ', AllPaths)}\n");
    }

    private string Head(string page) => $"\n{component} {page}\nWarning: this text is for people, and its form may change.\n\n";
}
