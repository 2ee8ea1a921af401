using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Kubelet.Flags;

namespace Kapell.Cluster.Settings;

/// <summary>A flag that the user passes to one component.</summary>
internal sealed record ComponentFlag(string Part, string Name, string Value)
{
    /// <summary>The components that take flags, each through <c>--COMPONENT-arg</c>.</summary>
    public static IReadOnlyList<string> Parts { get; } = ["etcd", "apiserver", "controller-manager", "scheduler", "kubelet", "proxy"];

    /// <param name="text"><c>NAME=VALUE</c>. For the kubelet, NAME may be a field of KubeletConfiguration.</param>
    /// <exception cref="FlagException">The text names no flag.</exception>
    public static ComponentFlag Parse(string component, string text)
    {
        string[] halves = text.TrimStart('-').Split('=', 2);
        string name = (component == "kubelet" ? FieldOf(halves[0])?.Flag : null) ?? halves[0].Replace('_', '-');
        return name.Length > 0 && name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.')
            ? new ComponentFlag(component, name, halves.ElementAtOrDefault(1) ?? "true")
            : throw new FlagException($"--{component}-arg \"{text}\": write it like NAME=VALUE");
    }

    /// <summary>Converts an entry of a map in the configuration file to texts for <see cref="Parse"/>.</summary>
    public static IEnumerable<string> TextsOf(string component, string key, JsonNode value) => value switch
    {
        JsonValue => [$"{key}={value}"],
        _ when component == "kubelet" && FieldOf(key) is { } setting => [$"{key}={setting.Form.ToFlag(value)}"],
        JsonObject fields when component == "kubelet" && !key.Contains('-', StringComparison.Ordinal) =>
            fields.Where(static f => f.Value is not null).SelectMany(f => TextsOf(component, $"{key}.{f.Key}", f.Value!)),
        JsonObject pairs => [$"{key}={string.Join(',', pairs.Select(static p => $"{p.Key}={p.Value}"))}"],
        _ => value.AsArray().Select(item => $"{key}={item}"), // as if the flag were repeated
    };

    public override string ToString() => $"--{Name}={Value}";

    private static Setting? FieldOf(string field) => new KubeletFlags().Table.All.FirstOrDefault(s => s.Field == field) is not { } setting
        ? null : setting.Flag.Length > 0 ? setting
        : throw new FlagException($"--kubelet-arg {field} would have no effect: {setting.Reason}");
}
