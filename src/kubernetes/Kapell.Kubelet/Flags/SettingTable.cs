using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Kubelet.Flags;

/// <summary>Declares each setting once, for the command line, the configuration file, the help and <c>/configz</c>.</summary>
internal sealed class SettingTable(FlagSet flags)
{
    private readonly List<Setting> _settings = [];

    public FlagSet Flags => flags;

    public IReadOnlyList<Setting> All => _settings;

    public FlagValue<string> String(string flag, string field, string value, string help, FieldForm? form = null) =>
        Add(flag, field, form, flags.String(flag, value, Help(help, field)), static v => v);

    public FlagValue<string> Choice(string flag, string field, string[] choices, string help) =>
        Add(flag, field, null, flags.Choice(flag, choices[0], choices, Help($"{help} One of {string.Join(", ", choices)}.", field)),
            static v => v);

    public FlagValue<bool> Bool(string flag, string field, bool value, string help) =>
        Add(flag, field, null, flags.Bool(flag, value, Help(help, field)), static v => v);

    public FlagValue<int> Int(string flag, string field, int value, string help, FieldForm? form = null) =>
        Add(flag, field, form, flags.Int(flag, value, Help(help, field)), static v => v);

    public FlagValue<long> Long(string flag, string field, long value, string help, FieldForm? form = null) =>
        Add(flag, field, form, flags.Long(flag, value, Help(help, field)), static v => v);

    public FlagValue<TimeSpan> Duration(string flag, string field, TimeSpan value, string help) =>
        Add(flag, field, null, flags.Duration(flag, value, Help(help, field)), static v => GoDuration.Format(v));

    public FlagValue<IReadOnlyList<string>> List(string flag, string field, string[] value, string help, FieldForm? form = null) =>
        Add(flag, field, form, flags.List(flag, value, Help(help, field)), (form ?? FieldForm.Plain).ToField);

    /// <summary>Maps a configuration field to a flag that all components share.</summary>
    public void Shared(string flag, string field) => _settings.Add(new Setting(flag, field)
    {
        Current = () => flags.KindOf(flag) is FlagKind.Bool or FlagKind.Number ? JsonNode.Parse(flags.ValueOf(flag)) : flags.ValueOf(flag),
    });

    /// <summary>Declares settings that are accepted but ignored.</summary>
    /// <param name="names">Space-separated <c>flag/field</c> pairs; either half may be empty, and a bool flag ends in <c>?</c>.</param>
    public void NoEffect(string names, string reason) => AddUnused(names, reason, null);

    /// <summary>Declares settings that make startup fail unless their value is one of <paramref name="accepted"/>.</summary>
    /// <param name="names">In the same format as for <see cref="NoEffect"/>.</param>
    public void Refused(string names, string reason, params string[] accepted) => AddUnused(names, reason, accepted);

    /// <summary>Validates the value of an unsupported setting.</summary>
    /// <param name="source">The setting's name in the error message.</param>
    /// <exception cref="FlagException">The value is refused.</exception>
    public static void Judge(Setting setting, string source, string value)
    {
        if (setting.Accepted is { } accepted && value.Length > 0 && !accepted.Contains(value, StringComparer.OrdinalIgnoreCase))
        {
            throw new FlagException($"{source} is refused: {setting.Reason}");
        }
    }

    public string Help()
    {
        StringBuilder text = new(flags.Help());
        text.Append("\nFields of the configuration file without a flag:\n");
        foreach (Setting setting in _settings.Where(static s => s.Flag.Length == 0))
        {
            text.Append("  ").Append(setting.Field).Append("\n        ").Append(Verdict(setting)).Append('\n');
        }

        return text.ToString();
    }

    /// <summary>The effective values of all supported settings, as a KubeletConfiguration.</summary>
    public JsonObject Configuration()
    {
        JsonObject root = new() { ["apiVersion"] = "kubelet.config.k8s.io/v1beta1", ["kind"] = "KubeletConfiguration" };
        foreach (Setting setting in _settings.Where(static s => s.Field.Length > 0 && s.Current is not null))
        {
            string[] path = setting.Field.Split('.');
            path[..^1].Aggregate(root, static (node, name) => node.ObjectOrNew(name))[path[^1]] = setting.Current!();
        }

        return root;
    }

    private static string Help(string help, string field) => field.Length > 0 ? $"{help} [{field}]" : help;

    private static string Verdict(Setting setting) => setting.Accepted switch
    {
        null => $"No effect: {setting.Reason}.",
        [] => $"Refused: {setting.Reason}.",
        { } accepted => $"Refused unless {accepted[0]}: {setting.Reason}.",
    };

    private FlagValue<T> Add<T>(string flag, string field, FieldForm? form, FlagValue<T> value, Func<T, JsonNode?> show)
    {
        _settings.Add(new Setting(flag, field) { Form = form ?? FieldForm.Plain, Current = () => show(value.Value) });
        return value;
    }

    private void AddUnused(string names, string reason, string[]? accepted)
    {
        foreach (string[] name in names.Split(' ').Select(static n => n.Split('/')))
        {
            Setting setting = new(name[0].TrimEnd('?'), name.ElementAtOrDefault(1) ?? "") { Reason = reason, Accepted = accepted };
            _settings.Add(setting);
            if (name[0].EndsWith('?'))
            {
                flags.Bool(setting.Flag, accepted is ["true", ..], Help(Verdict(setting), setting.Field));
            }
            else if (setting.Flag.Length > 0)
            {
                flags.String(setting.Flag, "", Help(Verdict(setting), setting.Field));
            }
        }
    }
}
