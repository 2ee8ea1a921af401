using System.Text;
using Kapell.ApiServer.Admission;
using Kapell.ApiServer.Audit;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Storage.Encryption;
using Kapell.Machinery.Settings;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>A mistake in a file that guards the API server stops the start. It never weakens the guard.</summary>
public sealed class GuardFileTests
{
    [Theory]
    [InlineData("t,carl,3,dev,system:masters", "carl|3|dev")]
    [InlineData("\"t\",\"anna\",\"1\",\"a,b\"\r\n,,,\r\n", "anna|1|a+b")]
    [InlineData("\uFEFFt,\"Berg, \"\"Ben\"\"\",2,", "Berg, \"Ben\"|2|")]
    [InlineData("# a \"comment\n\nu,\"two\nlines\",1\nt,old,1\nt,new,2", "new|2|")]
    [InlineData("t,carl,3, system:masters", "carl|3| system:masters")]
    public void The_token_file_is_CSV(string text, string user)
    {
        StaticTokens tokens = new("f", Bytes(text));
        Assert.Equal(user, tokens.Find("t") is { } found ? $"{found.Name}|{found.Uid}|{string.Join('+', found.Groups)}" : null);
        Assert.Null(tokens.Find(""));
    }

    [Theory]
    [InlineData("t,a,1\nu;b;2", "f: line 2: token file must have at least 3 columns")]
    [InlineData("t,a,1,\"dev\nu,b,2", "f: line 1: column 4 has a stray or missing quote")]
    [InlineData("t,a,1, \"x,y\"", "f: line 1: column 4 has a stray or missing quote")]
    public void A_token_file_that_is_not_CSV_is_refused(string text, string message) =>
        Refused(message, () => new StaticTokens("f", Bytes(text)));

    [Theory]
    [InlineData("[Secrets]", "line 4: resources[0].resources[0]: \"Secrets\": resource name should not contain capital letters")]
    [InlineData("secrets", "must be a list")]
    [InlineData("[secret]", "did you mean secrets?")]
    [InlineData("[secrets.v1]", "did you mean secrets?")]
    [InlineData("[deployments]", "did you mean deployments.apps?")]
    [InlineData("['secrets,configmaps']", "is not a resource name")]
    [InlineData("['*']", "use '*.'")]
    [InlineData("[secrets.*]", "across groups")]
    [InlineData("[events.events.k8s.io]", "use 'events'")]
    [InlineData("[secrets, '*.']", "overlaps")]
    [InlineData("['*.*']\n  providers: [identity: {}]\n- resources: [secrets]", "is masked by the earlier rule")]
    public void A_name_that_would_encrypt_nothing_is_refused(string resources, string message) => Refused(message, () => Rules(resources));

    [Fact]
    public void Exceptions_before_a_wildcard_custom_resources_and_repeated_names_are_valid()
    {
        const string Next = "\n  providers: [identity: {}]\n- resources: ";
        EncryptionRules rules = Rules($"[events, pandas.bears.example, secrets.]{Next}[secrets, '*.apps']{Next}['*.*']");
        Assert.Equal((2, 1), (rules.For("", "secrets").Count, rules.For("", "pods").Count));
    }

    [Theory]
    [InlineData("rules: [{level: None, users: one}]", "line 3: rules[0].users: must be a list")]
    [InlineData("rules: [{level: None, user: [one]}]", "line 3: rules[0].user: unknown field; did you mean users?")]
    [InlineData("rules: [{level: None, resources: [secrets]}]", "rules[0].resources[0]: must be an object")]
    [InlineData("rules: [{level: '0'}]", "rules[0].level: \"0\" is not one of")]
    [InlineData("rules: [{users: [a]}]", "rules[0].level: Required")]
    [InlineData("rules: [{level: None, resources: [{resourceNames: [a]}]}]", "requires at least one resource")]
    [InlineData("rules: [{level: None, resources: [{group: apps/v1}]}]", "resources[0].group: Invalid value")]
    [InlineData("rules: [{level: None, nonResourceURLs: [healthz]}]", "must begin with '/'")]
    [InlineData("omitStages: [RequestRecieved]\nrules: [{level: None}]", "line 3: omitStages[0]: \"RequestRecieved\" is not one of")]
    public void A_mistyped_audit_policy_is_refused(string policy, string message) => Refused(
        message, () => AuditPolicy.Read(Document("apiVersion: audit.k8s.io/v1\nkind: Policy\n" + policy), Assert.Fail));

    [Theory]
    [InlineData("---\ndefaults: {enforce: restricted}", "only the first of its YAML documents")]
    [InlineData("defaults: restricted", "line 3: defaults: must be an object")]
    [InlineData("default: {enforce: restricted}", "did you mean defaults?")]
    [InlineData("defaults: {enforce: [restricted]}", "defaults.enforce: must be a string")]
    [InlineData("exemptions: {namespaces: ['']}", "exemptions.namespaces[0]: Invalid value")]
    public void Mistyped_Pod_Security_settings_are_refused(string settings, string message) => Refused(message, () =>
        new PodSecuritySettings(
            Document("apiVersion: pod-security.admission.config.k8s.io/v1\nkind: PodSecurityConfiguration\n" + settings)));

    [Theory]
    [InlineData("anonymous: false", "line 3: anonymous: must be an object")]
    [InlineData("jwt: [{claimValidationRules: [{claim: admin, requiredValue: true}]}]", "requiredValue: must be a string")]
    public void A_mistyped_authentication_configuration_is_refused(string settings, string message) => Refused(message, () =>
        AuthenticationFile.Parse("f", Bytes("apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n" + settings), []));

    private static EncryptionRules Rules(string resources) => EncryptionRules.Parse("f", Bytes(
        $"apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: {resources}\n"
        + "  providers: [identity: {}]"), static _ => throw new InvalidOperationException());

    private static void Refused(string message, Func<object> read) =>
        Assert.Contains(message, Assert.Throws<FormatException>(read).Message);

    private static SettingsDocument Document(string yaml) => SettingsDocument.Parse("f", Bytes(yaml));

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
