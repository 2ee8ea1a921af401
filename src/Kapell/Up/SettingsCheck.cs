using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cli.Up;

/// <summary>
/// Finds every setting that a start would refuse. The checks of a start stop at their first refusal, so this adds the settings one at a
/// time, and sets aside each that fails them.
/// </summary>
internal static class SettingsCheck
{
    /// <returns>A message with all problems; null if the exception is about something else, or names the only problem.</returns>
    public static async Task<ProblemException?> ExplainAsync(Exception first, TimeProvider time)
    {
        if (RefusedSettings.Of(first) is not { } settings)
        {
            return null;
        }

        SettingFlags flags = new UpFlags().All;
        SettingValue[] items = [.. settings.Values.Where(s => flags.Set.Names.Contains(s.Name)).SelectMany(s => ItemsOf(s, flags))];
        List<string> problems = [.. settings.Problems];
        foreach ((SettingValue item, string why) in await RefusalsAsync(items, time))
        {
            if (!problems.Exists(known => known.EndsWith(why, StringComparison.Ordinal)))
            {
                problems.Add(item.From == StartSettings.CommandLine ? why : $"{item.From}: {why}");
            }
        }

        return problems.Count == 1 ? null
            : new($"the settings have {problems.Count} problems:\n{string.Join('\n', problems)}", "correct them; see kapell up --help");
    }

    /// <param name="items">Settings of <c>kapell up</c>. Each item of a list is one of its own.</param>
    /// <param name="time">The clock for the components' parsers.</param>
    public static async Task<Dictionary<SettingValue, string>> RefusalsAsync(IEnumerable<SettingValue> items, TimeProvider time)
    {
        // A setting may need a later one, as default-runtime needs runtime, so refused ones are tried again while others are accepted.
        List<SettingValue> accepted = [];
        SettingValue[] open = [.. items.Distinct().OrderBy(static s => s.Name != "data-dir")];
        while (true)
        {
            Dictionary<SettingValue, string> refused = [];
            foreach (SettingValue item in open)
            {
                if (await RefusalAsync([.. accepted, item], time) is { } why)
                {
                    refused[item] = why;
                }
                else
                {
                    accepted.Add(item);
                }
            }

            if (refused.Count == open.Length)
            {
                if (await FindPairAsync(accepted, open, time) is not { } pair)
                {
                    return refused;
                }

                accepted.AddRange(pair);
            }

            open = [.. open.Except(accepted)];
        }
    }

    /// <summary>Finds two items of a list that need each other, as oidc-issuer-url and oidc-client-id do; else null.</summary>
    private static async Task<SettingValue[]?> FindPairAsync(List<SettingValue> accepted, SettingValue[] open, TimeProvider time)
    {
        foreach ((int index, SettingValue first) in open.Index())
        {
            foreach (SettingValue second in open.Skip(index + 1).Where(s => s.Name == first.Name))
            {
                if (await RefusalAsync([.. accepted, first, second], time) is null)
                {
                    return [first, second];
                }
            }
        }

        return null;
    }

    private static IEnumerable<SettingValue> ItemsOf(SettingValue setting, SettingFlags flags) =>
        flags.IsList(setting.Name) ? setting.Text.Split(flags.SeparatorOf(setting.Name)).Select(t => setting with { Text = t }) : [setting];

    private static async Task<string?> RefusalAsync(SettingValue[] items, TimeProvider time)
    {
        try
        {
            UpFlags flags = new();
            foreach (IGrouping<string, string> setting in items.GroupBy(static s => s.Name, static s => s.Text))
            {
                foreach (string text in setting.Key == "disable" ? [string.Join(',', setting)] : setting.ToArray())
                {
                    flags.All.Set.SetFromText(setting.Key, text);
                }
            }

            NodeFlags.CheckInterface(new StartSettings(items, [], new Dictionary<string, string>(), [], ""));
            ClusterOptions options = flags.Read();
            flags.Node.ReadRuntime();
            IpFamilies.Check(options);
            await ComponentCheck.RunAsync(options, time);
            return null;
        }
        catch (Exception e) when (e is FlagException or UpException or IOException or UnauthorizedAccessException)
        {
            return (e as UpException)?.Why ?? e.Message;
        }
    }
}
