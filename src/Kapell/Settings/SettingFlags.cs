using Kapell.Base;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Settings;

/// <summary>The flags of <c>up</c> or <c>join</c>, with the text form in which their values are saved and read from a file.</summary>
internal sealed class SettingFlags(FlagSet set)
{
    private static readonly string[] Paths = ["data-dir", "config", "images", "apply", "registry-auth", "local-volumes-dir"];
    private readonly Dictionary<string, FlagValue<IReadOnlyList<string>>> _repeated = new(StringComparer.Ordinal);

    public FlagSet Set => set;

    /// <summary>Makes the paths in a value absolute, because the next start may have another working directory.</summary>
    public static string Absolute(string name, string text, string folder) => text.Length == 0 ? ""
        : Paths.Contains(name) ? Path.GetFullPath(text, folder)
        : name == "registry-ca" ? string.Join(',', text.Split(',').Select(item => item.IndexOf('=', StringComparison.Ordinal) + 1 is var at
            && at < item.Length ? item[..at] + Path.GetFullPath(item[at..], folder) : item))
        : text;

    /// <summary>Declares a flag that may be repeated, and whose values may hold commas.</summary>
    public void Repeated(string name, string help) => _repeated[name] = set.Repeated(name, help);

    /// <summary>The values of a repeated flag. An empty one only replaces what was saved.</summary>
    public IEnumerable<string> Items(string name) => _repeated.GetValueOrDefault(name)?.Value.Where(static v => v.Length > 0) ?? [];

    public bool IsList(string name) => set.KindOf(name) == FlagKind.List || name == "disable";

    public char SeparatorOf(string name) => _repeated.ContainsKey(name) ? '\n' : ',';

    public string TextOf(string name) => _repeated.ContainsKey(name) ? string.Join('\n', Items(name))
        : set.KindOf(name) == FlagKind.List ? set.ValueOf(name) : set.TextOf(name);

    /// <exception cref="FlagException">The value is invalid; the message says where it came from.</exception>
    public void Take(SettingValue setting)
    {
        try
        {
            foreach (string text in _repeated.ContainsKey(setting.Name) ? setting.Text.Split('\n') : [setting.Text])
            {
                set.SetFromText(setting.Name, text);
            }
        }
        catch (FlagException e)
        {
            throw new FlagException($"{setting.From}: {e.Message}");
        }
    }
}
