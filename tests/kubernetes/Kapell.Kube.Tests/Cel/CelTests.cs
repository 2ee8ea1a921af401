using Kapell.Cel;
using Kapell.Cel.Values;
using Kapell.Machinery.Structural;
using Xunit;

namespace Kapell.Kube.Tests.Cel;

/// <summary>Tests CEL expressions against the values that the specification and cel-go give.</summary>
public sealed class CelTests
{
    private const string Object = """
        {spec: {replicas: 3, min: 1, name: web-1, ports: [{name: http, port: 80}, {name: dns, port: 53}], labels: {a.b/c: x, app: web}, created: '2024-02-03T04:05:06Z',
         timeout: 1h30m, half: 0.5, my-field: 1, namespace: ns, any: {thing: [1, 2]}, maybe: null}}
        """;

    private static readonly StructuralSchema Schema = StructuralSchema.Read(YamlObject.Of("""
        {type: object, properties: {spec: {type: object, properties: {replicas: {type: integer}, min: {type: integer}, name: {type: string}, half: {type: number},
          ports: {type: array, items: {type: object, properties: {name: {type: string}, port: {type: integer}}}}, labels: {type: object, additionalProperties: {type: string}},
          created: {type: string, format: date-time}, timeout: {type: string, format: duration}, my-field: {type: integer}, namespace: {type: string},
          any: {type: object, x-kubernetes-preserve-unknown-fields: true}, maybe: {type: string, nullable: true}, absent: {type: string}}}}}
        """).ToNode());

    [Fact]
    public void A_time_that_Go_cannot_read_is_an_error_and_no_string()
    {
        StructuralSchema time = StructuralSchema.Read(YamlObject.Of("{type: string, format: date-time}").ToNode());
        Assert.Throws<CelException>(() => JsonValues.Of("2020-01-01t00:00:00z", time));
    }

    [Theory]
    [InlineData("self.spec.min <= self.spec.replicas && self.spec.replicas < 10")]
    [InlineData("1 + 2 * 3 - 4 / 2 == 5 && 7 % 4 == 3 && -2 < 1 && !(1 > 2)")]
    [InlineData("'c' > 'a' && 'c' >= 'a' && 'a' < 'c' && !('c' <= 'a')")]
    [InlineData("b'c' > b'a' && b'aaa' > b'a' && b'aaa' >= b'a' && b'a' < b'c'")]
    [InlineData("[1, 2].first().value() == 1 && [1, 2].last().value() == 2 && optional.unwrap([optional.of(1)]) == [1]")]
    [InlineData("url('https://A.test:443/x/../y').getHost() == 'A.test:443' && url('/a b').getEscapedPath() == '/a%20b'")]
    [InlineData("['bb', 'a'].sortBy(x, size(x)) == ['a', 'bb'] && [3, 1, 3].distinct().sort().reverse() == [3, 1]")]
    [InlineData("lists.range(4).slice(1, 3) == [[1], [2]].flatten() && [[[1]]].flatten(2) == [1]")]
    [InlineData("1 == 1.0 && 1u == 1 && 2 in [1, 2, 3] && !('x' in {'y': 1})")]
    [InlineData("self.spec.ports.all(p, p.port > 0 && p.port < 100) && self.spec.ports.exists(p, p.name == 'dns')")]
    [InlineData("self.spec.ports.map(p, p.port) == [80, 53] && self.spec.ports.filter(p, p.port > 60).size() == 1")]
    [InlineData("self.spec.ports.exists_one(p, p.port == 80) && self.spec.ports.map(p, p.port > 60, p.name) == ['http']")]
    [InlineData("has(self.spec.replicas) && !has(self.spec.absent) && !has(self.spec.maybe)")]
    [InlineData("self.spec.labels['a.b/c'] == 'x' && 'app' in self.spec.labels && self.spec.labels.all(k, k.size() > 1)")]
    [InlineData("self.spec.created < timestamp('2025-01-01T00:00:00Z') && self.spec.created.getFullYear() == 2024 && "
        + "self.spec.created.getMonth() == 1")]
    [InlineData("self.spec.timeout > duration('1h') && self.spec.timeout.getMinutes() == 90 && string(duration('90s')) == '90s'")]
    [InlineData("self.spec.my__dash__field == 1 && self.spec.__namespace__ == 'ns' && self.spec.half * 2.0 == 1.0")]
    [InlineData("self.spec.any.thing[1] == 2")]
    [InlineData("true || 1 / 0 > 0")]
    [InlineData("1 / 0 > 0 || true")]
    [InlineData("(1 > 2 ? 'a' : 'b') == 'b'")]
    [InlineData("self.spec.name.matches('^web-[0-9]+$') && self.spec.name.startsWith('web') && self.spec.name.contains('b-') && "
        + "'ab'.size() == 2")]
    [InlineData("'a,b,c'.split(',').join('-') == 'a-b-c' && 'Hello'.lowerAscii() == 'hello' && ' x '.trim() == 'x' && 'abc'.substring(1, "
        + "2) == 'b'")]
    [InlineData("'tacocat'.replace('ac', '_') == 't_ocat' && 'abcabc'.lastIndexOf('b') == 4 && 'x%'.size() == 2 && '%s is %d, "
        + "%.2f'.format(['a', 1, 2.5]) == 'a is 1, 2.50'")]
    [InlineData("[1, 2, 3].isSorted() && [1, 2, 3].sum() == 6 && [3, 1].min() == 1 && ['b', 'a'].max() == 'b' && [1, 2].indexOf(2) == 1")]
    [InlineData("'abc 123'.find('[0-9]+') == '123' && 'a1b2'.findAll('[0-9]') == ['1', '2']")]
    [InlineData("quantity('1Gi').isGreaterThan(quantity('1G')) && quantity('100m').add(quantity('0.9')).compareTo(quantity('1')) == 0 && "
        + "isQuantity('5k') && !isQuantity('5z')")]
    [InlineData("ip('10.0.0.1').family() == 4 && isIP('::1') && !isIP('1.2.3') && cidr('10.0.0.0/8').containsIP('10.1.2.3') && "
        + "cidr('10.0.0.0/8').prefixLength() == 8 && ip('127.0.0.1').isLoopback()")]
    [InlineData("url('https://a.example:8443/x?y=1').getHostname() == 'a.example' && url('https://a.example:8443/x').getPort() == '8443' "
        + "&& isURL('http://x') && !isURL('x y')")]
    [InlineData("sets.contains([1, 2, 3], [2]) && sets.intersects([1], [1, 5]) && sets.equivalent([1, 1], [1]) && math.greatest(1, 5, 3) "
        + "== 5")]
    [InlineData("self.spec.?absent.orValue('none') == 'none' && self.spec.?name.hasValue() && optional.of(1).value() == 1 && "
        + "self.?spec.?replicas.optMap(r, r + 1).orValue(0) == 4")]
    [InlineData("cel.bind(x, self.spec.replicas * 2, x + x) == 12 && {'a': 1}.a == 1 && {'a': 1, 'b': 2}.size() == 2")]
    [InlineData("[1, 2, 3].all(i, v, v == i + 1) && {'a': 1}.transformMap(k, v, v + 1) == {'a': 2} && [1, 2].transformList(i, v, i * v) == "
        + "[0, 2]")]
    [InlineData("type(1) == int && type('a') == string && int('42') == 42 && string(1.5) == '1.5' && double(2) == 2.0 && bool('true')")]
    [InlineData("b'abc' == bytes('abc') && \"\\u00e9\" == 'é' && r'\\d' == '\\\\d' && '''a'b''' == \"a'b\" && 0x10 == 16")]
    [InlineData("!format.dns1123Label().validate('abc').hasValue() && format.dns1123Label().validate('A_B').hasValue()")]
    [InlineData("string(cidr('10.1.2.3/8')) == '10.1.2.3/8' && string(ip('10.0.0.1')) == '10.0.0.1'")]
    [InlineData("self.spec.created.getHours('US/Pacific') == 20 && self.spec.created.getHours('Europe/Berlin') == 5 && "
        + "self.spec.created.getHours('-02:00') == 2")]
    [InlineData("-9223372036854775808 < 0 // a comment")]
    [InlineData("type(self.spec.created) == google.protobuf.Timestamp && type(duration('1s')) == google.protobuf.Duration && "
        + "type(ip('::1')) == net.IP")]
    [InlineData("strings.quote('a\\a\\b\\f\\v\"') == r'\"a\\a\\b\\f\\v\\\"\"' && '%b %o %X'.format([5u, 8u, 255u]) == '101 10 FF' && "
        + "'%x'.format([b'ab']) == '6162'")]
    public void Holds(string expression) => Assert.Equal(true, Run(expression));

    [Theory]
    [InlineData("1 / 0", "division by zero")]
    [InlineData("9223372036854775807 + 1", "integer overflow")]
    [InlineData("-(-9223372036854775808)", "integer overflow")]
    [InlineData("timestamp('9999-12-31T23:59:59Z') - timestamp('0001-01-01T00:00:00Z')", "duration overflow")]
    [InlineData("double('NaN') > 1.0", "NaN values cannot be ordered")]
    [InlineData("dyn('a') + 1", "no such overload: _+_(string, int)")]
    [InlineData("[1][5]", "index out of bounds: 5")]
    [InlineData("{'a': 1}['b']", "no such key: b")]
    [InlineData("self.spec.absent == 'x'", "no such key: absent")]
    [InlineData("[1, 2, 3].map(a, [1, 2, 3].map(b, [1, 2, 3].map(c, [1, 2, 3].map(d, a + b + c + d)))).size() > 0",
        "operation cancelled: actual cost limit exceeded")]
    public void Evaluation_errors_have_the_expected_message(string expression, string wanted) =>
    Assert.Equal(wanted, Assert.Throws<CelException>(() => Run(expression, 300)).Message);

    [Theory]
    [InlineData("self.spec.nope", "undefined field 'nope'")]
    [InlineData("self.spec.ports.all(p, p.nope > 1)", "undefined field 'nope'")]
    [InlineData("other.x", "undeclared reference to 'other'")]
    [InlineData("self.spec.replicas >", "Syntax error")]
    [InlineData("self.spec.name > 1", "found no matching overload for '_>_' applied to '(string, int)'")]
    [InlineData("'a' + 1", "found no matching overload for '_+_' applied to '(string, int)'")]
    [InlineData("self.spec.name.startswith('a')", "undeclared reference to 'startswith'")]
    [InlineData("'abc", "unterminated string")]
    [InlineData("a b", "Syntax error")]
    public void Invalid_expressions_are_refused_at_compile_time(string expression, string wanted) =>
        Assert.Contains(wanted, Assert.Throws<CelException>(() => Run(expression)).Message, StringComparison.Ordinal);

    [Fact]
    public void The_type_of_a_rule_is_known_before_it_runs()
    {
        static CelProgram Compile(string text) =>
            CelProgram.Compile(text, new Dictionary<string, CelDeclaration> { ["self"] = new(Schema) });
        Assert.Equal(["bool", "int", "string", ""],
            ["self.spec.name == 'x'", "self.spec.replicas", "self.spec.name", "self.spec.any.thing"],
            static (kind, text) => Compile(text).Kind == kind);
    }

    [Fact]
    public void Too_deep_or_too_long_expressions_are_refused()
    {
        Assert.Throws<CelException>(() => Run(new string('(', 5000) + "1" + new string(')', 5000)));
        Assert.Equal(true, Run(new string('!', 50_000) + "true"));
        Assert.Equal(true, Run(string.Join("&&", Enumerable.Repeat("true", 10_000))));
        Assert.Throws<CelException>(() => Run(new string('1', 200_000)));
    }

    [Theory]
    [InlineData("1", "+1", 40_000, "", "recursion limit")]
    [InlineData("self", ".a", 40_000, "{}", "Syntax error")]
    [InlineData("[1]", ".map(x, {x: x})", 60, "", "more than 1000 parts")]
    [InlineData("optional.of(1)", ".optMap(x, x)", 60, "", "too much time or memory")]
    [InlineData("[[1]]", ".map(x, x + x)", 60, "", "too much time or memory")]
    [InlineData("['a']", ".map(x, dyn(x) + dyn(x))", 60, "", "too much time or memory")]
    [InlineData("['aaaa']", ".map(x, x.replace('', x))", 60, "", "too much time or memory")]
    [InlineData("[1]", ".map(x, [x, x])", 60, ".all(x, x == x)", "too much time or memory")]
    [InlineData("lists.range(9223372036854775807)", "", 0, "", "cost limit")]
    public void Expressions_that_explode_are_stopped(string start, string step, int steps, string end, string wanted)
    {
        string text = start + string.Concat(Enumerable.Repeat(step, steps)) + end;
        Assert.Contains(wanted, Assert.Throws<CelException>(() => Run(text, CelProgram.CallCostMax)).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("self.spec.half < 1 && self.spec.replicas == 3.0 && self.spec.name != null")]
    [InlineData("[1, 'a'][1] == 'a' && (true ? 1 : 'a') == 1 && self.spec.any.thing[0] == 1 && size(self) == 1")]
    [InlineData("math.greatest(1, 2.5) == 2.5 && math.least([3, 2]) == 2 && math.abs(-1) == 1 && base64.encode(b'a') == 'YQ=='")]
    [InlineData("quantity('1') < quantity('2') && quantity('2').isGreaterThan(1) && string(quantity('1Gi')) == '1Gi'")]
    [InlineData("'ab'.reverse() == 'ba' && '%.1f'.format([1]) == '1.0' && [1].existsOne(x, x == 1)")]
    [InlineData("cel.bind(var, self.spec.`my-field`, var == 1) && self['spec']['min'] == 1")]
    public void Earlier_releases_expressions_still_hold_but_are_refused_as_new_ones(string expression)
    {
        Assert.Equal(true, Run(expression));
        Assert.NotNull(CelProgram.FindTypeError(expression, new Dictionary<string, CelDeclaration> { ["self"] = new(Schema) }));
    }

    private static object? Run(string expression, long cost = 10_000)
    {
        CelProgram program = CelProgram.Compile(expression, new Dictionary<string, CelDeclaration> { ["self"] = new(Schema) });
        return program.Run(new Dictionary<string, Func<object?>> { ["self"] = () => JsonValues.Of(YamlObject.Of(Object).ToNode(), Schema) },
            cost, out _);
    }
}
