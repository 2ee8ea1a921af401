using System.Text.Json.Nodes;

namespace Kapell.Kubelet.Flags;

/// <summary>One setting of the kubelet: its flag, its field in KubeletConfiguration, or both.</summary>
/// <param name="Flag">Empty when only the file has the setting.</param>
/// <param name="Field">A path such as <c>authentication.anonymous.enabled</c>; empty when only the command line has the setting.</param>
internal sealed record Setting(string Flag, string Field)
{
    public FieldForm Form { get; init; } = FieldForm.Plain;

    /// <summary>The value in force, as <c>/configz</c> shows it; null for a setting that does not act.</summary>
    public Func<JsonNode?>? Current { get; init; }

    /// <summary>Why the setting has no effect or is refused; empty when it acts.</summary>
    public string Reason { get; init; } = "";

    /// <summary>The only values that are accepted; null accepts every value.</summary>
    public IReadOnlyList<string>? Accepted { get; init; }
}
