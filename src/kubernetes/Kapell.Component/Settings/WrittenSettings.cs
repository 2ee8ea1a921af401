using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Component.Settings;

/// <summary>The flag <c>--write-config-to</c> of scheduler and proxy.</summary>
public sealed class WrittenSettings(FlagSet flags)
{
    private static readonly JsonSerializerOptions Indented = new() { WriteIndented = true };
    private readonly FlagValue<string> _file = flags.String("write-config-to", "",
        "Write the settings in effect to this file, as JSON that --config reads, and exit.");

    /// <summary>True if <c>--write-config-to</c> names a file.</summary>
    public bool IsWanted => _file.Value.Length > 0;

    /// <summary>Writes the settings to the flag's file as indented JSON.</summary>
    /// <exception cref="FlagException">The file cannot be written.</exception>
    public void Write(JsonObject settings)
    {
        try
        {
            UnsyncedFile.WriteText(_file.Value, settings.ToJsonString(Indented) + "\n");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new FlagException($"--write-config-to: {e.Message.TrimEnd('.')}; name a file in a writable folder");
        }
    }
}
