using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Node.Runtime;

/// <summary>One key of containerd's <c>config.toml</c>, in its version 2.</summary>
/// <param name="Key">The dotted key, with quotes only where TOML needs them.</param>
/// <param name="Value">A value in TOML's syntax.</param>
internal sealed partial record ContainerdSetting(string Key, string Value)
{
    public const string Cri = "plugins.\"io.containerd.grpc.v1.cri\"";

    private static readonly (string Key, string Reason)[] Owned =
    [
        ("version", "the keys are those of version 2"), ("imports", "an imported file could replace any key"),
        ("root", "kapell down and the data folder rely on it"), ("state", "kapell down relies on it"),
        ("grpc.address", "the kubelet connects to it"),
        (Cri + ".registry", "use --registry-mirror, --registry-ca, --plain-http-registry and --registry-auth"),
        (Cri + ".containerd.default_runtime_name", "use --default-runtime"), (Cri + ".enable_selinux", "use --selinux"),
        (Cri + ".cni.conf_dir", "use --disable cni, which reads /etc/cni/net.d"),
    ];

    /// <summary>The table and the name within it.</summary>
    public (string Table, string Name) Place =>
        Part().Matches(Key)[^1] is var last ? (Key[..Math.Max(0, last.Index - 1)], last.Value) : default;

    /// <param name="text"><c>KEY=VALUE</c>. <c>cri.</c> is short for the CRI plugin's table, and
    /// a value that is no TOML is a string.</param>
    /// <exception cref="FlagException">The text is malformed, or the key is kapell's own.</exception>
    public static ContainerdSetting Parse(string text)
    {
        if (text.Split('=', 2) is not [var written, var value] || !DottedKey().IsMatch(written) || value.Any(char.IsControl))
        {
            throw new FlagException($"--containerd-setting \"{text}\": write it like cri.max_concurrent_downloads=6");
        }

        string key = string.Join('.', Part().Matches(written).Select(static m => KeyOf(m.Value.Trim('"'))));
        key = key.StartsWith("cri.", StringComparison.Ordinal) ? Cri + key["cri".Length..] : key;
        string? reason = key.EndsWith(".SystemdCgroup", StringComparison.Ordinal) ? "the kubelet of kapell up uses cgroupfs"
            : Array.Find(Owned, o => (key + ".").StartsWith(o.Key + ".", StringComparison.Ordinal)).Reason;
        return reason is null ? new ContainerdSetting(key, TomlValue().IsMatch(value) ? value : Quote(value))
            : throw new FlagException($"--containerd-setting {written} is refused: {reason}");
    }

    public static string KeyOf(string name) => name.All(static c => char.IsAsciiLetterOrDigit(c) || c is '_' or '-') ? name : Quote(name);

    /// <summary>Formats any text as a TOML string.</summary>
    public static string Quote(string text) =>
        $"\"{string.Concat(text.Select(static c => c is '"' or '\\' || char.IsControl(c) ? $"\\u{(int)c:x4}" : $"{c}"))}\"";

    [GeneratedRegex("""[A-Za-z0-9_-]+|"[^"\\\p{Cc}]+"(?=\.|\z)""")]
    private static partial Regex Part();

    [GeneratedRegex("""^([A-Za-z0-9_-]+|"[^"\\\p{Cc}]+")(\.([A-Za-z0-9_-]+|"[^"\\\p{Cc}]+"))*\z""")]
    private static partial Regex DottedKey();

    [GeneratedRegex("""^(true|false|-?\d+(\.\d+)?|"([^"\\]|\\.)*"|\[.*\])\z""")]
    private static partial Regex TomlValue();
}
