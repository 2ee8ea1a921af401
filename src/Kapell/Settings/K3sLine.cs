using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Settings;

internal enum K3sVerdict
{
    Translated,
    NotNeeded,
    NoEquivalent,
}

/// <summary>The fate of one key or list item of k3s' files.</summary>
/// <param name="Where">The file, line and key.</param>
/// <param name="Reason">What holds here instead, or a remark on the translation. Never has a password or a token.</param>
/// <param name="Setting">The translation. Each item of a list is a setting of its own.</param>
internal sealed record K3sLine(string Where, K3sVerdict Verdict, string? Reason, SettingValue? Setting = null)
{
    public static K3sLine Translated(string where, string name, string text, string? remark = null) =>
        new(where, K3sVerdict.Translated, remark, new SettingValue(name, text, where));

    public static K3sLine NotNeeded(string where, string reason) => new(where, K3sVerdict.NotNeeded, reason);

    public static K3sLine NoEquivalent(string where, string reason) => new(where, K3sVerdict.NoEquivalent, reason);
}
