using System.Text.Json.Nodes;

namespace Kapell.Kubelet.Flags;

/// <summary>One setting of the kubelet: its flag, its field in KubeletConfiguration, or both.</summary>
/// <param name="Flag">Empty when only the file has the setting.</param>
/// <param name="Field">A path such as <c>authentication.anonymous.enabled</c>; empty when only the command line has the setting.</param>
internal sealed record Setting(string Flag, string Field)
{
    public FieldForm Form { get; init; } = FieldForm.Plain;

    /// <summary>Returns the effective value as <c>/configz</c> shows it; null for a setting that is ignored or refused.</summary>
    public Func<JsonNode?>? Current { get; init; }

    /// <summary>Why the setting is ignored or refused; empty for a supported setting.</summary>
    public string Reason { get; init; } = "";

    /// <summary>The only values that are accepted; null accepts every value.</summary>
    public IReadOnlyList<string>? Accepted { get; init; }
}
