using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>
/// Command-line flags with Go's semantics, for upstream's flag names: <c>--name=value</c>, <c>--name value</c>, <c>-name value</c>,
/// a bool flag alone means true and takes its value only after <c>=</c>, <c>--</c> ends the flags. Repeated list flags add up.
/// Errors are Go's words, as <see cref="FlagException"/>.
/// </summary>
public sealed class FlagSet(string program, string synopsis, FlagWords words = FlagWords.Pflag)
{
    private const string ChoiceKind = "choice";

    private readonly List<Flag> _flags = [];
    private readonly Dictionary<string, Flag> _byName = new(StringComparer.Ordinal);
    private readonly HashSet<string> _named = new(StringComparer.Ordinal);
    private string _group = "";

    /// <summary>What is run, as its help says it.</summary>
    public string Program => program;

    /// <summary>The words after the flags.</summary>
    public List<string> Arguments { get; } = [];

    /// <summary>True when <c>--help</c> or <c>-h</c> was given: print <see cref="Help"/> and leave with 0.</summary>
    public bool HelpWanted { get; private set; }

    /// <summary>Example lines printed at the end of the help.</summary>
    public List<string> Examples { get; } = [];

    /// <summary>Flags declared after this belong to the named group in <see cref="Help"/>.</summary>
    public void Group(string title) => _group = title;

    public FlagValue<string> String(string name, string value, string help) => Add(name, value, help, static s => s, "string");

    /// <summary>One of a few words.</summary>
    public FlagValue<string> Choice(string name, string value, IReadOnlyList<string> choices, string help) =>
        Add(name, value, help, s => choices.Contains(s) ? s : throw new FormatException($"invalid value \"{s}\""), ChoiceKind);

    public FlagValue<bool> Bool(string name, bool value, string help) => Add(name, value, help, ParseBool, "");

    public FlagValue<int> Int(string name, int value, string help) =>
        Add(name, value, help, s => words == FlagWords.Go ? checked((int)GoNumber.ParseSigned(s))
            : int.Parse(s, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture), "int");

    public FlagValue<long> Long(string name, long value, string help) =>
        Add(name, value, help, s => words == FlagWords.Go ? GoNumber.ParseSigned(s)
            : long.Parse(s, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture), "int");

    public FlagValue<ulong> Unsigned(string name, ulong value, string help) =>
        Add(name, value, help, static s => GoNumber.ParseUnsigned(s), "uint");

    public FlagValue<uint> Unsigned32(string name, uint value, string help) =>
        Add(name, value, help, static s => (uint)GoNumber.ParseUnsigned(s, uint.MaxValue), "uint32");

    public FlagValue<double> Double(string name, double value, string help) =>
        Add(name, value, help, static s => double.Parse(s, NumberStyles.Float, CultureInfo.InvariantCulture), "float");

    /// <summary>A Go duration: <c>300ms</c>, <c>1h30m</c>, <c>10s</c>.</summary>
    public FlagValue<TimeSpan> Duration(string name, TimeSpan value, string help) => Add(name, value, help, GoDuration.Parse, "duration");

    /// <summary>A comma-separated list; in pflag's programs a repeated flag adds to it, in etcd's the last one counts.</summary>
    /// <param name="name">Of the flag.</param>
    /// <param name="value">The default.</param>
    /// <param name="help">A sentence.</param>
    /// <param name="wrongWith">Judges one item: the error, or null.</param>
    public FlagValue<IReadOnlyList<string>> List(string name, IReadOnlyList<string> value, string help,
        Func<string, string?>? wrongWith = null)
    {
        List<string> all = [];
        return Add<IReadOnlyList<string>>(name, value, help, s =>
        {
            if (words == FlagWords.Go)
            {
                all = [];
            }

            string[] named = s.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
            if (wrongWith is not null && named.Select(wrongWith).FirstOrDefault(static wrong => wrong is not null) is { } reason)
            {
                throw new FormatException(reason);
            }

            all.AddRange(named);
            return all;
        }, "strings");
    }

    /// <summary>A flag that may be repeated, and whose values may contain commas.</summary>
    public FlagValue<IReadOnlyList<string>> Repeated(string name, string help)
    {
        List<string> all = [];
        return Add<IReadOnlyList<string>>(name, [], help, s => all = [.. all, s], "strings");
    }

    /// <summary>A text that is taken only after <c>=</c>; the flag alone has the value <c>true</c>, as <c>--version</c> does.</summary>
    public FlagValue<string> OptionalText(string name, string help)
    {
        FlagValue<string> value = String(name, "", help);
        _byName[name].StandsAlone = true;
        return value;
    }

    /// <summary>Whether the flag acts, has no effect or is refused.</summary>
    public FlagEffect EffectOf(string name) => _byName[name].Effect;

    /// <summary>The flag's current value as text: its default when it was not set.</summary>
    public string ValueOf(string name) => _byName[name].Current();

    /// <summary>True when the flag's current value is its default, set or not.</summary>
    public bool HasDefault(string name) => ValueOf(name) == DefaultOf(name);

    public string DefaultOf(string name) => _byName[name].DefaultText;

    /// <summary>One sentence for the log about each flag without effect that has another value than its default.</summary>
    public IEnumerable<string> Notices => _flags.Where(f => f.Effect == FlagEffect.None && !HasDefault(f.Name))
        .Select(static f => $"--{f.Name} has no effect: {f.Reason}");

    /// <summary>Notes why a declared flag does not act. See <see cref="UnusedFlags"/>.</summary>
    internal void Mark(string name, FlagEffect effect, string reason) => (_byName[name].Effect, _byName[name].Reason) = (effect, reason);

    /// <summary>Another name of a declared flag (<c>-w</c> for <c>--write-out</c>), not shown in the help.</summary>
    public void Alias(string alias, string name) => _byName.Add(alias, _byName[name]);

    /// <summary>Whether the flag was set, by any of its names and from any source.</summary>
    public bool WasSet(string name) => _byName.TryGetValue(name, out Flag? flag) && flag.Set;

    /// <summary>Whether it was set by just this name.</summary>
    public bool WasNamed(string name) => _named.Contains(name);

    /// <summary>All declared names, for environment and config files.</summary>
    public IEnumerable<string> Names => _byName.Keys;

    /// <summary>The text it was last set to; empty when it was not.</summary>
    public string TextOf(string name) => _byName[name].Text;

    public FlagKind KindOf(string name) => _byName[name].Kind switch
    {
        "" => FlagKind.Bool,
        "string" => FlagKind.Text,
        ChoiceKind => FlagKind.Choice,
        "strings" => FlagKind.List,
        "duration" => FlagKind.Duration,
        _ => FlagKind.Number,
    };

    /// <summary>Every flag has its default again.</summary>
    public void Reset()
    {
        _named.Clear();
        foreach (Flag flag in _flags)
        {
            flag.Set = false;
            flag.PutBack();
        }
    }

    /// <summary>Sets a flag from another source (environment, config file). An error names that source.</summary>
    public void SetFromText(string name, string text, string? source = null) => Apply(_byName[name], name, text, source);

    public void Parse(IReadOnlyList<string> args)
    {
        for (int i = 0; i < args.Count; i++)
        {
            string arg = args[i];
            if (arg == "--")
            {
                Arguments.AddRange(args.Skip(i + 1));
                return;
            }

            if (arg.Length < 2 || arg[0] != '-')
            {
                Arguments.Add(arg);
                continue;
            }

            string body = arg.StartsWith("--", StringComparison.Ordinal) ? arg[2..] : arg[1..];
            int equals = body.IndexOf('=', StringComparison.Ordinal);
            string name = equals < 0 ? body : body[..equals];
            if (name is "help" or "h")
            {
                HelpWanted = true;
                return;
            }

            // Kubernetes' programs read an underscore in a name as a dash (cliflag.WordSepNormalizeFunc).
            if (!_byName.TryGetValue(name, out Flag? flag)
                && !(words == FlagWords.Pflag && _byName.TryGetValue(name.Replace('_', '-'), out flag)))
            {
                throw new FlagException(words == FlagWords.Go ? $"flag provided but not defined: -{name}" : $"unknown flag: --{name}")
                {
                    Meant = Closest.To(name, _byName.Keys) is { } near ? "--" + near : null,
                };
            }

            string? text = equals < 0 ? null : body[(equals + 1)..];
            if (text is null && (flag.IsBool || flag.StandsAlone))
            {
                text = "true";
            }

            if (text is null)
            {
                if (++i >= args.Count)
                {
                    throw new FlagException($"flag needs an argument: {(words == FlagWords.Go ? "-" : "--")}{name}");
                }

                text = args[i];
            }

            Apply(flag, name, text);
        }
    }

    public string Help()
    {
        StringBuilder text = new();
        text.Append(synopsis.TrimEnd()).Append("\n\nUsage:\n  ").Append(program).Append(" [flags]\n");
        foreach (IGrouping<string, Flag> group in _flags.GroupBy(f => f.Group))
        {
            text.Append('\n').Append(group.Key.Length == 0 ? "Flags" : group.Key).Append(":\n");
            foreach (Flag flag in group)
            {
                text.Append("  --").Append(flag.Name);
                text.Append(flag.Kind switch { "" => "", ChoiceKind => " string", { } kind => " " + kind }).Append('\n');
                text.Append("        ").Append(flag.Help);
                text.Append(flag.DefaultText.Length == 0 ? "" : $" (default {flag.DefaultText})").Append('\n');
            }
        }

        if (Examples.Count > 0)
        {
            text.Append("\nExamples:\n");
            Examples.ForEach(e => text.Append("  ").Append(e).Append('\n'));
        }

        return text.ToString();
    }

    private void Apply(Flag flag, string name, string text, string? source = null)
    {
        try
        {
            flag.Assign(text);
            flag.Set = true;
            flag.Text = text;
            _named.Add(name);
        }
        catch (Exception e) when (e is FormatException or OverflowException or ArgumentException)
        {
            // Go's package flag hides what the parsers of its own kinds say.
            string reason = !flag.IsBool && flag.Kind is not ("int" or "uint" or "float" or "duration") ? e.Message
                : e is OverflowException && flag.Kind is not "duration" ? "value out of range"
                : "parse error";
            throw new FlagException(words == FlagWords.Go
                ? flag.IsBool && source is null ? $"invalid boolean value \"{text}\" for -{name}: {reason}"
                    : $"invalid value \"{text}\" for {source ?? "flag -" + name}: {reason}"
                : $"invalid argument \"{text}\" for \"--{name}\" flag: {e.Message}");
        }

        if (flag.Effect == FlagEffect.Refused && !HasDefault(flag.Name))
        {
            throw new FlagException($"--{flag.Name}={text} is refused: {flag.Reason}");
        }
    }

    private static bool ParseBool(string text) => text switch
    {
        "1" or "t" or "T" or "true" or "TRUE" or "True" => true,
        "0" or "f" or "F" or "false" or "FALSE" or "False" => false,
        _ => throw new FormatException($"strconv.ParseBool: parsing \"{text}\": invalid syntax"),
    };

    private FlagValue<T> Add<T>(string name, T value, string help, Func<string, T> parse, string kind)
    {
        FlagValue<T> holder = new(value);
        Flag flag = new(name, _group, help, kind, Show(value), typeof(T) == typeof(bool), text => holder.Value = parse(text),
            () => holder.Value = value, () => Show(holder.Value));
        _flags.Add(flag);
        _byName.Add(name, flag);
        return holder;
    }

    private static string Show<T>(T value) => value switch
    {
        null => "",
        bool b => b ? "true" : "false",
        TimeSpan t => GoDuration.Format(t),
        IReadOnlyList<string> l => string.Join(',', l),
        IFormattable f => f.ToString(null, CultureInfo.InvariantCulture),
        _ => value.ToString() ?? "",
    };

    private sealed record Flag(string Name, string Group, string Help, string Kind, string DefaultText, bool IsBool, Action<string> Assign,
        Action PutBack, Func<string> Current)
    {
        public bool StandsAlone { get; set; }

        public FlagEffect Effect { get; set; }

        public string Reason { get; set; } = "";

        public bool Set { get; set; }

        public string Text { get; set; } = "";
    }
}

/// <summary>The kind of value that a flag takes.</summary>
public enum FlagKind
{
    Text,
    Bool,
    Number,
    Duration,
    List,
    Choice,
}

/// <summary>Chooses the words of errors: the programs of Kubernetes use one flag library of Go, etcd another.</summary>
public enum FlagWords
{
    Pflag,
    Go,
}

/// <summary>The value of one flag, read after <see cref="FlagSet.Parse"/>.</summary>
public sealed class FlagValue<T>(T value)
{
    public T Value { get; internal set; } = value;
}

/// <summary>The command line is wrong; the message says how, in Go's words.</summary>
public sealed class FlagException(string message) : Exception(message)
{
    /// <summary>The flag that an unknown one probably means.</summary>
    public string? Meant { get; init; }
}
