using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Settings;

/// <summary>Travels with the first refusal of a start's settings, so that the program can look for all others before it ends.</summary>
/// <param name="Values">The settings that could be read.</param>
/// <param name="Problems">The refusals so far.</param>
internal sealed record RefusedSettings(IReadOnlyList<SettingValue> Values, IReadOnlyList<string> Problems)
{
    public static RefusedSettings? Of(Exception e) => e.Data[nameof(RefusedSettings)] as RefusedSettings;

    public T AttachTo<T>(T refusal)
        where T : Exception
    {
        refusal.Data[nameof(RefusedSettings)] = this;
        return refusal;
    }
}
