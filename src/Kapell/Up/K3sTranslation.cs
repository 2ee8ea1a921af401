using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery.Settings;

namespace Kapell.Cli.Up;

/// <summary><c>kapell config --from-k3s</c>: prints a configuration file, with the fate of each line of k3s as a comment.</summary>
internal static class K3sTranslation
{
    private const string Registries = "registries.yaml";

    public static async Task PrintAsync(string folder, TimeProvider time, TextWriter output)
    {
        SettingFlags flags = new UpFlags().All;
        List<K3sLine> lines = Read(folder, flags);

        // The checks run for a new cluster, whatever this machine already has: no data folder can lie below a file.
        SettingValue fresh = new("data-dir", Path.Combine(Path.GetFullPath(folder), "config.yaml", "none"), "");
        SettingValue[] translated = [fresh, .. lines.Select(static l => l.Setting).OfType<SettingValue>()];
        Dictionary<SettingValue, string> refused = await SettingsCheck.RefusalsAsync(translated, time);
        OrderedDictionary<string, List<string>> settings = [];
        foreach (K3sLine line in lines)
        {
            string fate = line switch
            {
                { Setting: { } setting } when refused.TryGetValue(setting, out string? why) && IsAboutItsFile(setting, why) =>
                    $"{Add(settings, setting, flags)}; a start needs its file: {why}",
                { Setting: { Name: "bind-address" } setting } when refused.TryGetValue(setting, out string? why) =>
                    $"{Add(settings, setting, flags)}, because all addresses are open without it; a start refuses it: {why}",
                { Setting: { } setting } when refused.TryGetValue(setting, out string? why) => "left out, as a start refuses it: " + why,
                { Setting: { } setting } => Add(settings, setting, flags) + (line.Reason is null ? "" : "; " + line.Reason),
                { Verdict: K3sVerdict.NotNeeded } => "not needed: " + line.Reason,
                _ => "no equivalent: " + line.Reason,
            };
            output.WriteLine(VisibleText.Line($"# {line.Where}: {fate}"));
        }

        foreach ((string name, List<string> texts) in settings)
        {
            string value = flags.Set.KindOf(name) switch
            {
                _ when flags.IsList(name) => string.Concat(texts.Distinct().Select(static text => "\n  - " + Quote(text))),
                FlagKind.Bool => texts[0] is ['t' or 'T' or '1', ..] ? " true" : " false",
                FlagKind.Number => " " + texts[0],
                _ => " " + Quote(texts[0]),
            };
            output.WriteLine($"{name}:{value}");
        }
    }

    /// <summary>Such a setting stays, or a cluster would start without a policy whose file has only not been copied yet.</summary>
    private static bool IsAboutItsFile(SettingValue setting, string refusal) => setting.Name is "apiserver-arg" or "scheduler-arg"
        && setting.Text.Split('=', 2) is [_, ['/', _, ..] path] && refusal.Contains(path, StringComparison.Ordinal);

    private static string Quote(string text) => $"'{text.Replace("'", "''", StringComparison.Ordinal)}'";

    /// <returns>The setting's fate.</returns>
    private static string Add(OrderedDictionary<string, List<string>> settings, SettingValue setting, SettingFlags flags)
    {
        settings.TryAdd(setting.Name, []);
        if (!flags.IsList(setting.Name) && settings[setting.Name] is [var earlier, ..] && earlier != setting.Text)
        {
            return $"no equivalent: {setting.Name} has only one value, which is {earlier}";
        }

        settings[setting.Name].Add(setting.Text);
        return "translated to " + setting.Name;
    }

    private static List<K3sLine> Read(string folder, SettingFlags flags)
    {
        string dropIns = Path.Combine(folder, "config.yaml.d");
        IEnumerable<string> more = (Directory.Exists(dropIns) ? Directory.GetFiles(dropIns) : [])
            .Where(static file => Path.GetExtension(file).ToLowerInvariant() is ".yaml" or ".yml").Order(StringComparer.Ordinal);
        string[] files = [.. more.Prepend(Path.Combine(folder, "config.yaml")).Append(Path.Combine(folder, Registries)).Where(File.Exists)];
        if (files.Length == 0)
        {
            throw new UpException($"{folder} has no config.yaml, config.yaml.d or {Registries}", "name k3s' folder: /etc/rancher/k3s");
        }

        K3sConfig config = new(flags);
        List<K3sLine> others = [];
        List<string> unreadable = [];
        foreach (string file in files)
        {
            try
            {
                string name = Path.GetRelativePath(folder, file);
                SettingsDocument document = SettingsDocument.Parse(name, SettingsDocument.ReadBytes(file, File.OpenRead));
                JsonObject content = document.Read(SettingsShape.Of("{'*': any}"), flaw => others.Add(K3sLine.NoEquivalent(name, flaw)));
                if (name == Registries)
                {
                    others.AddRange(K3sRegistries.Translate(document, content));
                }
                else
                {
                    config.Add(document, content);
                }
            }
            catch (FormatException e)
            {
                unreadable.Add(e.Message);
            }
        }

        if (unreadable.Count > 0)
        {
            throw new UpException(string.Join('\n', unreadable), "correct the files, or run this as a user who can read them");
        }

        return [.. config.Translate(), .. others];
    }
}
