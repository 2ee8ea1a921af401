using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Runtime;

namespace Kapell.Cli.Settings;

/// <summary>
/// The settings of one start. Each comes from the command line, else from the configuration file, else from the flags that an earlier start
/// saved. A value from the file is never saved, so it ends when it leaves the file.
/// </summary>
/// <param name="Values">The settings that are not defaults.</param>
/// <param name="Saved">Those of them that an earlier start saved.</param>
/// <param name="ToSave">The flags to save for the next start.</param>
/// <param name="Foreign">The file's settings for which the command has no flag.</param>
/// <param name="File">The configuration file; empty without one.</param>
internal sealed record StartSettings(IReadOnlyList<SettingValue> Values, IReadOnlyList<SettingValue> Saved,
    IReadOnlyDictionary<string, string> ToSave, IReadOnlyList<SettingValue> Foreign, string File)
{
    public const string CommandLine = "the command line";

    /// <param name="typed">The parsed command line.</param>
    /// <param name="ofFile">The flags that the file may name.</param>
    /// <param name="passing">Flags that count for one start only.</param>
    /// <param name="read">Reads the flags that a data folder has saved.</param>
    /// <exception cref="UpException">The file is unreadable or invalid.</exception>
    public static StartSettings Resolve(SettingFlags typed, SettingFlags ofFile, IReadOnlyList<string> passing,
        Func<ClusterLayout, IEnumerable<SettingValue>> read)
    {
        SettingValue[] given = [.. typed.Set.Names.Where(typed.Set.WasSet).Select(name =>
            new SettingValue(name, SettingFlags.Absolute(name, typed.TextOf(name), Environment.CurrentDirectory), CommandLine))];
        string? named = TextOf(given, "config");
        string folder = TextOf(given, "data-dir")
            ?? (named is { Length: > 0 } ? ConfigFile.PathIn(named, "data-dir") ?? ClusterLayout.DefaultDataDir : ClusterFlags.Own);
        folder = NodePath.For(folder.Length > 0 ? folder : throw new FlagException("--data-dir is empty"));
        SettingValue[] kept = [.. read(new ClusterLayout(folder))];
        if (Array.Find(kept, s => !typed.Set.Names.Contains(s.Name) && !ofFile.Set.Names.Contains(s.Name)) is { } unknown)
        {
            throw new UpException($"this cluster was started with --{unknown.Name}, which this program does not know and cannot enforce",
                $"start the newer program; or, to do without that setting, remove it from {unknown.From}");
        }

        SettingValue[] earlier = [.. kept.Where(s => typed.Set.Names.Contains(s.Name) && !passing.Contains(s.Name))];
        string file = named ?? TextOf(earlier, "config") ?? (ConfigFile.IsUsualFor(folder) ? ConfigFile.Usual : "");
        List<string> problems = [];
        SettingValue[] filed =
            [.. (file.Length > 0 ? ConfigFile.Read(file, ofFile, problems) : []).ExceptBy(given.Select(NameOf), NameOf)];
        SettingValue[] saved = [.. earlier.ExceptBy(given.Concat(filed).Select(NameOf), NameOf)];
        SettingValue[] all = [.. given, .. filed.Where(s => typed.Set.Names.Contains(s.Name)), .. saved];

        if (problems.Count > 0)
        {
            RefusedSettings refused = new([.. all, new SettingValue("data-dir", folder, CommandLine)], problems);
            throw refused.AttachTo(new UpException(string.Join("; ", problems), ConfigFile.NextStep));
        }

        // An empty --config counts once, or the machine's file would be ignored for good.
        return new StartSettings([.. all.Where(static s => s.Name != "data-dir"), new SettingValue("data-dir", folder, CommandLine)], saved,
            given.Concat(saved).Where(s => !passing.Contains(s.Name) && s is not { Name: "config", Text: "" })
                .ToDictionary(NameOf, static s => s.Text),
            [.. filed.Where(s => !typed.Set.Names.Contains(s.Name))], file);
    }

    /// <summary>Sets the values in flags that have not parsed a command line.</summary>
    public void Fill(SettingFlags flags)
    {
        foreach (SettingValue setting in Values)
        {
            try
            {
                flags.Take(setting);
            }
            catch (FlagException e)
            {
                throw Located(e);
            }
        }
    }

    /// <summary>Adds a value that the machine decides once, and that later starts keep.</summary>
    public StartSettings Keeping(string name, string text, string from) => this with
    {
        Values = TextOf(Values, name) is null ? [.. Values, new SettingValue(name, text, from)] : Values,
        ToSave = new Dictionary<string, string>(ToSave) { [name] = text },
    };

    /// <summary>Adds to a refusal where the flag that it begins with came from.</summary>
    public FlagException Located(FlagException e)
    {
        SettingValue? setting = Values.FirstOrDefault(s => s.From != CommandLine && e.Message.Split(' ', ':', '=')[0] == "--" + s.Name);
        FlagException located = setting is null ? e : new FlagException($"{setting.From}: {e.Message}");
        return new RefusedSettings(Values, [located.Message]).AttachTo(located);
    }

    private static string NameOf(SettingValue setting) => setting.Name;

    private static string? TextOf(IEnumerable<SettingValue> settings, string name) => settings.FirstOrDefault(s => s.Name == name)?.Text;
}
