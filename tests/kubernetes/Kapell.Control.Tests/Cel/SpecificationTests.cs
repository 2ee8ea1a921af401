using System.Globalization;
using Kapell.Cel;
using Kapell.Cel.Types;
using Kapell.Cel.Values;

namespace Kapell.Control.Tests.Cel;

/// <summary>
/// The conformance tests of the CEL specification (github.com/google/cel-spec, <c>tests/simple/testdata</c>), from the folder in
/// <c>CEL_SPEC_TESTS</c>. The repository has no copy.
/// </summary>
public sealed class SpecificationTests
{
    private const long CostMax = 10_000_000;
    private const string OlderFormat = "version 2 of the strings extension prints this differently: ext/formatting.go";

    /// <summary>
    /// Tests to skip, because Kubernetes' CEL lacks the feature or differs: prefixes of FILE/SECTION/TEST, or words in an expression.
    /// </summary>
    private static readonly (string What, string Why)[] NotInKubernetes =
    [
        ("TestAllTypes", "messages of protobuf"), ("cel.expr.conformance.proto2", "messages of protobuf"),
        ("cel.expr.conformance.proto3", "messages of protobuf"),
        ("google.protobuf.Any", "messages of protobuf"), ("google.protobuf.Value{", "messages of protobuf"),
        ("proto2", "messages of protobuf"), ("proto3", "messages of protobuf"),
        ("dynamic/", "wrapper messages of protobuf"), ("wrappers/", "wrapper messages of protobuf"),
        ("comparisons/eq_wrapper/", "wrapper messages of protobuf"), ("enums/", "enumerations of protobuf"),
        ("msg.single_", "messages of protobuf"),
        ("optionals/optionals/struct_", "messages of protobuf"), ("parse/whitespace", "messages of protobuf"),
        ("parse/comments/new_line", "messages of protobuf"), ("msg.", "messages of protobuf"),
        ("cel.block(", "an optimizer's macro"), ("base64.", "the encoders extension"), ("cel.iterVar(", "an optimizer's macro"),
        ("cel.@block", "an optimizer's macro"),
        ("math_ext/", "the math extension; math.greatest and math.least work all the same"),
        ("namespace/", "containers of names"), ("fields/qualified_identifier_resolution", "variables with dots in their names"),
        ("network_ext/ipv4/ipv4_equals_ipv6", "addresses in two forms: Kubernetes refuses IPv4 in IPv6"),
        ("network_ext/ipv4/ipv4_not_equals_ipv6", "addresses in two forms"),
        ("string_ext/format/NaN support for decimal", "a later version of the strings extension"),
        ("string_ext/format/positive infinity", "a later version of the strings extension"),
        ("string_ext/format/negative infinity", "a later version of the strings extension"),
        ("string_ext/format/dyntype NaN/infinity", "a later version of the strings extension"),
        ("%e\"", OlderFormat), ("string_ext/format/scientific notation", OlderFormat),
        ("string_ext/format/list support", OlderFormat), ("string_ext/format/dyntype support for lists", OlderFormat),
        ("string_ext/format/map support", OlderFormat), ("string_ext/format/dyntype support for maps", OlderFormat),
        ("ndexOf('a', 30)", "cel-go 0.26 finds nothing beyond the end of a string: ext/strings.go"),
        ("optionals/optionals/map_null_entry_no_such_key", "Kubernetes does not set cel-go's EnableErrorOnBadPresenceTest"),
        ("optionals/optionals/map_present_key_invalid_field", "Kubernetes does not set cel-go's EnableErrorOnBadPresenceTest"),
        ("fn('abc'", "a function that the test declares"), ("tuple(", "a function that the test declares"),
        ("timestamps/duration_converters/get_milliseconds", "cel-go counts all milliseconds of a duration, and so do we"),
    ];

    [Fact]
    public void Expressions_have_the_values_of_the_specification()
    {
        string folder = Environment.GetEnvironmentVariable("CEL_SPEC_TESTS") ?? "";
        Assert.SkipWhen(folder.Length == 0, "CEL_SPEC_TESTS names no folder with tests/simple/testdata of github.com/google/cel-spec");
        List<string> wrong = [];
        int right = 0, left = 0;
        foreach (string file in Directory.EnumerateFiles(folder, "*.textproto").Order(StringComparer.Ordinal))
        {
            foreach (TextProto section in TextProto.Parse(File.ReadAllText(file)).All("section"))
            {
                foreach (TextProto test in section.All("test"))
                {
                    string name = $"{Path.GetFileNameWithoutExtension(file)}/{section.Text("name")}/{test.Text("name")}";
                    string expression = test.Text("expr");
                    if (NotInKubernetes.Any(
                        n => name.StartsWith(n.What, StringComparison.Ordinal) || expression.Contains(n.What, StringComparison.Ordinal)
                            || test.Text("container") == n.What))
                    {
                        left++;
                    }
                    else if (Difference(test, expression) is { } difference)
                    {
                        wrong.Add($"{name}: {expression}: {difference}");
                    }
                    else
                    {
                        right++;
                    }
                }
            }
        }

        TestContext.Current.TestOutputHelper?.WriteLine($"{right} right, {left} about what Kubernetes does not have");
        Assert.True(wrong.Count == 0, $"{wrong.Count} of {right + wrong.Count} are wrong:\n{string.Join('\n', wrong)}");
    }

    private static string? Difference(TextProto test, string expression)
    {
        Dictionary<string, CelDeclaration> types = test.All("type_env").Select(static t => t.Text("name"))
            .Concat(test.All("bindings").Select(static b => b.Text("key")))
            .Distinct().ToDictionary(static n => n, static _ => CelDeclaration.Any);
        Dictionary<string, Func<object?>> variables = test.All("bindings").ToDictionary(static b => b.Text("key"),
            static b => (Func<object?>)(() => ValueOf(b.Message("value")!.Message("value")!)));
        bool fails = test.Has("eval_error") || test.Has("any_eval_errors");
        object? value;
        try
        {
            CelProgram program = test.Text("disable_check") == "true"
                ? new CelEnvironment(types.ToDictionary(static t => t.Key, static _ => StaticType.Dyn)).CompileStored(expression)
                : CelProgram.Compile(expression, types);
            if (test.Text("check_only") == "true")
            {
                return null;
            }

            value = program.Run(variables, new Budget(CostMax));
        }
        catch (CelException e)
        {
            return fails ? null : $"fails: {e.Message}";
        }

        TextProto? result = test.Message("typed_result")?.Message("result") ?? test.Message("value");
        object? wanted = result is null ? true : ValueOf(result);
        return fails ? $"is {Text(value)}, not an error" : CelValues.Same(value, wanted, new Budget())
            || (value is double.NaN && wanted is double.NaN)
            ? null : $"is {Text(value)}, not {Text(wanted)}";
    }

    private static object? ValueOf(TextProto value)
    {
        string kind = value.Names.First(), text = value.Text(kind);
        TextProto? message = value.Message(kind);
        return kind switch
        {
            "int64_value" => text.StartsWith("0x", StringComparison.Ordinal) ? Convert.ToInt64(text, 16)
                : long.Parse(text, CultureInfo.InvariantCulture),
            "uint64_value" => text.StartsWith("0x", StringComparison.Ordinal) ? Convert.ToUInt64(text, 16)
                : ulong.Parse(text, CultureInfo.InvariantCulture),
            "double_value" => text switch
            {
                "inf" or "infinity" => double.PositiveInfinity, "-inf" or "-infinity" => double.NegativeInfinity, "nan" => double.NaN,
                _ => double.Parse(text, CultureInfo.InvariantCulture),
            },
            "string_value" => text,
            "bytes_value" => value.Bytes(kind),
            "bool_value" => text == "true",
            "null_value" => null,
            "type_value" => new CelType(text),
            "list_value" => message!.All("values").Select(ValueOf).ToArray(),
            "map_value" => new MadeMap(
                [.. message!.All("entries")
                    .Select(static e => KeyValuePair.Create(ValueOf(e.Message("key")!)!, ValueOf(e.Message("value")!)))]),
            "object_value" when message!.Message("[type.googleapis.com/google.protobuf.Duration]") is { } d =>
                CelDuration.ValueOf(Nanoseconds(d)),
            "object_value" when message!.Message("[type.googleapis.com/google.protobuf.Timestamp]") is { } t =>
                CelTimestamp.From(DateTimeOffset.UnixEpoch).Add(Nanoseconds(t)),
            _ => $"a message: {string.Join(' ', message?.Names ?? [text])}",
        };
    }

    private static Int128 Nanoseconds(TextProto time) => ((Int128)Number(time, "seconds") * CelDuration.Second) + Number(time, "nanos");

    private static long Number(TextProto message, string field) =>
        message.Has(field) ? long.Parse(message.Text(field), CultureInfo.InvariantCulture) : 0;

    private static string Text(object? value) => value switch
    {
        null => "null",
        IReadOnlyList<object?> list => $"[{string.Join(", ", list.Select(Text))}]",
        CelMap map => $"{{{string.Join(", ", map.Keys.Select(k => map.TryGet(k, out object? v) ? $"{Text(k)}: {Text(v)}" : ""))}}}",
        byte[] bytes => $"b'{Convert.ToHexStringLower(bytes)}'",
        _ => string.Create(CultureInfo.InvariantCulture, $"{value} ({CelTypes.NameOf(value)})"),
    };
}
