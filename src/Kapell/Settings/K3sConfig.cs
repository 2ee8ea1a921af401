using System.Text.Json.Nodes;
using Kapell.Machinery.Settings;

namespace Kapell.Cli.Settings;

/// <summary>Translates k3s' <c>config.yaml</c> and its drop-ins. A later file replaces a key, or adds to it as <c>KEY+</c>.</summary>
/// <param name="flags">The flags of <c>kapell up</c>.</param>
internal sealed class K3sConfig(SettingFlags flags)
{
    private const string NoBalancerLabel = "svccontroller.k3s.cattle.io/enablelb=false";
    private readonly List<K3sLine> _replaced = [];
    private readonly OrderedDictionary<string, List<(string Where, JsonNode? Value)>> _keys = [];

    public void Add(SettingsDocument document, JsonObject content)
    {
        foreach ((string written, JsonNode? value) in content)
        {
            string key = written.TrimEnd('+');
            if (key == written && _keys.Remove(key, out var earlier))
            {
                _replaced.AddRange(earlier.Select(item => K3sLine.NotNeeded(item.Where, $"{document.Source} replaces it")));
            }

            _keys.TryAdd(key, []);
            _keys[key].AddRange(value is JsonArray { Count: > 0 } list
                ? list.Select((item, i) => (document.Where($"{written}[{i}]"), item)) : [(document.Where(written), value)]);
        }
    }

    public List<K3sLine> Translate()
    {
        List<K3sLine> lines = [.. _replaced];
        foreach ((string key, List<(string Where, JsonNode? Value)> items) in _keys)
        {
            // k3s lists one value for each IP family; Kapell takes them as one value.
            bool isPair = key is "node-ip" or "cluster-cidr" or "service-cidr" && items.TrueForAll(static i => i.Value is JsonValue);
            lines.AddRange(isPair ? LinesOf(key, items[0].Where, string.Join(',', items.Select(static i => i.Value)))
                : items.SelectMany(item => LinesOf(key, item.Where, item.Value)));
        }

        bool hasTraefik = !lines.Exists(static line => line.Setting is { Name: "disable", Text: "ingress" });
        if (hasTraefik && !_keys.ContainsKey("server"))
        {
            lines.Add(K3sLine.Translated("k3s runs Traefik", "ingress-class", "traefik"));
            lines.Add(K3sLine.Translated("Traefik serves Ingresses without a class", "ingress-class", "kapell=traefik"));
        }

        // Only servicelb gives Traefik ports on the machine.
        if (lines.Find(static line => line.Setting is { Name: "node-label", Text: NoBalancerLabel }) is { } label
            && !_keys.ContainsKey("server"))
        {
            lines.Add(K3sLine.Translated(label.Where, "disable", "loadbalancer"));
        }

        if (hasTraefik && lines.Exists(static line => line.Setting is { Name: "disable", Text: "loadbalancer" }))
        {
            lines.Add(K3sLine.Translated("without servicelb, ports 80 and 443 are closed", "ingress-addresses", "127.0.0.1",
                "to publish the ingress through another load balancer, name the node's address, which opens them there"));
        }

        return WithoutWiderMetrics(lines);
    }

    /// <summary>One setting opens the metrics of three components, so it is used only if k3s has opened all three.</summary>
    private static List<K3sLine> WithoutWiderMetrics(List<K3sLine> lines)
    {
        bool IsWider(K3sLine line) => line.Setting is { Name: "metrics-address", Text: not "127.0.0.1" and var address }
            && lines.Count(other => other.Setting?.Name == "metrics-address" && other.Setting.Text == address) < 3;
        return lines.ConvertAll(line => !IsWider(line) ? line : K3sLine.NoEquivalent(line.Where,
            "metrics-address would open the ports of scheduler, controller manager and proxy together, the last without authentication"));
    }

    private static string[] Split(string text) => text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private static K3sLine Disabling(string where, string part) => part switch
    {
        "traefik" => K3sLine.Translated(where, "disable", "ingress",
            "to replace ingress-nginx, say ingress-class: [nginx] instead, which opens ports 80 and 443 of the machine"),
        "metrics-server" or "runtimes" => K3sLine.NotNeeded(where, $"kapell installs no {part}"),
        _ when K3sKeys.Parts.TryGetValue(part, out string? ours) => K3sLine.Translated(where, "disable", ours),
        _ => K3sLine.NotNeeded(where, $"k3s has no part {part}; if that is a manifest of yours, leave it out of the folder of apply"),
    };

    /// <summary>Moves the flags of components that kapell sets itself to the settings that control them.</summary>
    private static (string Name, string Text) Lifted(string name, string text) => (name, text.TrimStart('-').Split('=', 2)) switch
    {
        ("controller-manager-arg" or "scheduler-arg", ["bind-address", var address]) => ("metrics-address", address),
        ("proxy-arg", ["metrics-bind-address", var at]) => ("metrics-address", at.Replace(":10249", "", StringComparison.Ordinal)),
        ("apiserver-arg", [("enable-admission-plugins" or "runtime-config") and var own, var value]) => (own, value),
        ("kubelet-arg", ["node-labels", var labels]) => ("node-label", labels),
        ("kubelet-arg", ["register-with-taints", var taints]) => ("node-taint", taints),
        _ => (name, text),
    };

    private IEnumerable<K3sLine> LinesOf(string key, string where, JsonNode? value)
    {
        string text = value is JsonValue ? value.ToString().Trim() : "";
        bool isStructure = value is JsonObject or JsonArray { Count: > 0 } || text.Any(char.IsControl);
        switch (key, text)
        {
            case var _ when isStructure:
                return [K3sLine.NoEquivalent(where, "k3s takes only single values, and lists of them")];
            case (_, ""):
                return [K3sLine.NotNeeded(where, "it is empty")];
            case ("disable", _):
                return Split(text).Select(part => Disabling(where, part));
            case ("flannel-backend", "none"):
                return [K3sLine.Translated(where, "disable", "cni")];
            case ("flannel-backend", "vxlan") or ("cluster-domain", "cluster.local") or ("snapshotter", "overlayfs"):
            case ("advertise-address", _) when _keys.GetValueOrDefault("node-ip")?.First().Value?.ToString() == text:
                return [K3sLine.NotNeeded(where, "this is the default")];
            case ("default-runtime", _):
                return [K3sLine.Translated(where, "runtime", text), K3sLine.Translated(where, "default-runtime", text)];
            case (_, "false") when K3sKeys.ReasonFor(key)?.Verdict != K3sVerdict.NotNeeded:
                return [K3sLine.NotNeeded(where, "it is switched off")];
        }

        if (K3sKeys.CounterpartOf(key) is var (counterpart, form))
        {
            (string name, string ours) = Lifted(counterpart, form.Replace("*", text, StringComparison.Ordinal));
            string[] items = flags.IsList(name) && flags.SeparatorOf(name) == ',' ? Split(ours) : [ours];
            return items.Select(item => K3sLine.Translated(where, name, item));
        }

        (K3sVerdict verdict, string reason) = K3sKeys.ReasonFor(key) ?? (K3sVerdict.NoEquivalent, "this is no known key of k3s");
        return [new K3sLine(where, verdict, reason)];
    }
}
