namespace Kapell.Scheduler.Configuration;

/// <summary>
/// The enabled plugins of each extension point, with their order and weights: upstream's defaults merged with a profile's <c>plugins</c>
/// section.
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/apis/config/v1/default_plugins.go, pkg/scheduler/framework/runtime/framework.go</remarks>
internal sealed class PluginSwitches
{
    private const string Everything = "*";
    private readonly Dictionary<string, IReadOnlyList<PluginChoice>> _points = new(StringComparer.Ordinal);

    /// <param name="plugins">The profile's <c>plugins</c> section; null for the defaults.</param>
    /// <param name="path">The profile's field path, for error messages.</param>
    public PluginSwitches(SettingsNode? plugins, string path)
    {
        PluginChoice[] all = [.. KnownPlugin.All.Select(static p => new PluginChoice(p.Name, p.Weight))];
        Changes multi = Changes.Read(plugins, "multiPoint");
        PluginChoice[] everywhere =
            [.. all.Where(p => !multi.TurnsOff(p.Name)).Select(p => multi.Enabled.FirstOrDefault(e => e.Name == p.Name) ?? p)];
        everywhere = [.. everywhere, .. multi.Enabled.Where(e => everywhere.All(p => p.Name != e.Name))];
        foreach (string point in KnownPlugin.AllPoints)
        {
            Changes own = Changes.Read(plugins, point);
            PluginChoice[] inherited = own.Disabled.Contains(Everything) ? []
                : [.. everywhere.Where(p => KnownPlugin.Find(p.Name)!.Points.Contains(point) && !own.Disabled.Contains(p.Name))];

            // Order: default plugins that this point enables explicitly, then the other defaults, then the remaining enabled plugins.
            PluginChoice[] named = [.. own.Enabled.Where(e => inherited.Any(p => p.Name == e.Name))];
            _points[point] = [.. named, .. inherited.Where(p => own.Enabled.All(e => e.Name != p.Name)), .. own.Enabled.Except(named)];
        }

        plugins?.End();
        Check(path + ".plugins");
    }

    /// <summary>The plugins of one extension point.</summary>
    public IReadOnlyList<PluginChoice> At(string point) => _points[point];

    public bool Has(string point, string plugin) => _points[point].Any(p => p.Name == plugin);

    /// <summary>
    /// Rejects plugin selections that cannot work. Kapell merges some of upstream's extension points, such as preFilter and filter, so a
    /// plugin cannot run at only one of them.
    /// </summary>
    private void Check(string path)
    {
        if (!Has("queueSort", "PrioritySort"))
        {
            throw new SettingsException(path + ".queueSort", "nothing sorts the waiting pods", "leave PrioritySort enabled");
        }

        if (!Has("bind", "DefaultBinder"))
        {
            throw new SettingsException(path + ".bind", "nothing binds pods to nodes", "leave DefaultBinder enabled");
        }

        // A profile from before NodeDeclaredFeatures may list its preFilter plugins by name, and must stay valid.
        foreach (KnownPlugin plugin in KnownPlugin.All.Where(static p => p.Name != "NodeDeclaredFeatures"))
        {
            Together(plugin, "filter", "preFilter", both: false);
            Together(plugin, "score", "preScore", both: false);
            Together(plugin, "filter", "reserve", both: true);
            Together(plugin, "filter", "preBind", both: true);
        }

        void Together(KnownPlugin plugin, string main, string other, bool both)
        {
            if (plugin.Points.Contains(main) && plugin.Points.Contains(other) && Has(main, plugin.Name) != Has(other, plugin.Name)
                && (both || Has(main, plugin.Name)))
            {
                string off = Has(main, plugin.Name) ? other : main, on = off == main ? other : main;
                throw new SettingsException($"{path}.{off}", $"{plugin.Name} is disabled here but not at {on}, and works only at both",
                    $"disable it at {on}, too, or enable it here");
            }
        }
    }

    /// <summary>The plugins that a profile enables and disables at one extension point.</summary>
    private sealed record Changes(IReadOnlyList<PluginChoice> Enabled, IReadOnlyList<string> Disabled)
    {
        private static readonly Changes None = new([], []);

        public static Changes Read(SettingsNode? plugins, string point)
        {
            if (plugins?.Object(point) is not { } node)
            {
                return None;
            }

            List<PluginChoice> enabled = [];
            foreach (SettingsNode item in node.Objects("enabled"))
            {
                string name = NameOf(item);
                if (enabled.Exists(e => e.Name == name))
                {
                    throw item.Wrong("name", $"{name} is listed twice", "remove one of the two");
                }

                if (point != "multiPoint" && !KnownPlugin.Find(name)!.Points.Contains(point))
                {
                    throw item.Wrong("name", $"{name} does nothing at {point}",
                        "it works at: " + string.Join(", ", KnownPlugin.Find(name)!.Points));
                }

                enabled.Add(new PluginChoice(name, item.Int("weight", 0, 0, int.MaxValue)));
                item.End();
            }

            List<string> disabled = [];
            foreach (SettingsNode item in node.Objects("disabled"))
            {
                disabled.Add(item.Text("name") == Everything ? Everything : NameOf(item));
                _ = item.Int("weight", 0, 0, int.MaxValue); // ignored: upstream also writes a weight for disabled plugins
                item.End();
            }

            node.End();
            return new Changes(enabled, disabled);
        }

        public bool TurnsOff(string name) => Disabled.Contains(Everything) || Disabled.Contains(name);

        private static string NameOf(SettingsNode item) => item.Text("name") is var name && KnownPlugin.Find(name) is not null ? name
            : throw item.Wrong("name", $"there is no plugin \"{name}\"",
                "plugins: " + string.Join(", ", KnownPlugin.All.Select(static p => p.Name)));
    }
}

/// <summary>An enabled plugin.</summary>
/// <param name="Weight">The weight of its scores; 0 means 1.</param>
internal sealed record PluginChoice(string Name, int Weight);
