namespace Kapell.Story.Texts;

internal sealed class KoreanDiagnosis : IDiagnosisTexts
{
    public string Runs => "실행 중이며 준비되었습니다";

    public string Done => "끝났습니다";

    public string Starting => "시작하는 중입니다";

    public string IsDeleted(string finalizers) =>
        finalizers.Length == 0 ? "삭제되는 중입니다" : $"삭제되는 중이며 finalizer를 기다립니다: {finalizers}";

    public string Gated(string gates) => $"스케줄링 게이트를 기다립니다: {gates}";

    public string NoRoom => "노드가 없습니다: 요청한 자원을 줄 수 있는 노드가 없습니다";

    public string Tainted => "노드가 없습니다: 노드의 테인트를 허용(toleration)하지 않습니다";

    public string ClaimMissing => "노드가 없습니다: 볼륨 클레임이 없거나 아직 볼륨이 없습니다";

    public string NoNodeFits => "노드가 없습니다: 맞는 노드가 없습니다";

    public string PodFailed(string reason) => "실패했습니다" + (reason.Length > 0 ? $" ({reason})" : "");

    public string NodeGone(string node) => $"노드 {node}에 있지만 그 노드가 응답하지 않습니다";

    public string ImageMissing(string image) => $"이미지를 가져올 수 없습니다: {image}";

    public string ConfigMissing => "필요한 ConfigMap 또는 Secret이 없습니다";

    public string CommandFails(string container) => $"명령을 시작할 수 없습니다: 컨테이너 {container}";

    public string OutOfMemory(string container) => $"메모리 제한을 넘어 반복해서 종료됩니다: 컨테이너 {container}";

    public string ProbeFails(string container) => $"프로브가 실패합니다: 컨테이너 {container}";

    public string NotReady(string container) => $"실행 중이지만 준비되지 않았습니다: 컨테이너 {container}";

    public string Crashes(string container, long code) => $"비정상 종료됩니다: 컨테이너 {container}, 종료 코드 {code}";

    public string VolumeMissing => "시작할 수 없습니다: 볼륨을 마운트할 수 없습니다";

    public string PodsRun(long ready, long wanted) => $"파드 {wanted}개 중 {ready}개가 준비되었습니다";

    public string QuotaExceeded => "파드가 없습니다: 네임스페이스의 쿼터를 넘습니다";

    public string AdmissionRefuses => "파드가 없습니다: 어드미션이 거부합니다";

    public string PodIs(string pod, string finding) => $"파드 {pod}: {finding}";

    public string Serves(int addresses) => $"파드 {addresses}개로 이어집니다";

    public string NoSelector => "셀렉터가 없고, 따로 정한 주소도 없습니다";

    public string SelectsNothing(string selector) => $"이어지는 곳이 없습니다: 레이블이 {selector}인 파드가 없습니다";

    public string Bound(string volume) => $"볼륨이 있습니다: {volume}";

    public string WaitsForPod => "이 클레임을 쓰는 첫 파드를 기다립니다";

    public string NoClass(string name) => name.Length == 0 ? "스토리지 클래스를 정하지 않았고 기본 클래스도 없습니다" : $"스토리지 클래스가 없습니다: {name}";

    public string NoVolume => "아직 볼륨이 없습니다";

    public string NodeReady => "준비되었습니다";

    public string NodeSilent => "응답하지 않습니다: kubelet이 멈췄거나 API 서버에 닿지 못합니다";

    public string NodeClosed => "준비되었지만 새 파드를 받지 않습니다(cordon)";

    public string NodePressed(string condition) => $"준비되었지만 새 파드를 받지 않습니다: {condition}";

    public string Exists => "있습니다";

    public string WasDeleted => "삭제되었습니다";
}
